package front

import (
	"bytes"
	"testing"

	"clade/cluster/core/hostio"
	"clade/raid"
)

// stageLongRead stages the result of a read, and returns the memory that it has borrowed.
func (s *submitter) stageLongRead() []byte {
	s.fr.cfg.Lend = func(n int) *raid.Loan { return &raid.Loan{Bytes: make([]byte, n), Done: func() {}} }
	memory := filled(7)
	read := Request{Host: web, Op: OpRead, Bytes: len(memory), Handle: 1}
	read.rxNs = s.fr.now
	parts := [][]byte{memory[:raid.BlockBytes], memory[raid.BlockBytes:]}
	s.fr.stageResult(&token{Request: read, v: s.v}, hostio.Done, parts)
	return memory
}

func TestALongReadIsNotCopied(t *testing.T) {
	s := newSubmitter(t)
	memory := s.stageLongRead()
	s.fr.Turn(s.fr.now, nil)
	got := s.fr.Results(nil)[0].Borrowed
	if len(got) != 1 || len(got[0]) != len(memory) || &got[0][0] != &memory[0] {
		t.Errorf("the result has %d parts, want the read's memory as one", len(got))
	}
}

func TestAResultThatWaitsForTheLeaseIsCopied(t *testing.T) {
	raid.SpoilMemory()
	s := newSubmitter(t)
	memory := s.stageLongRead()
	s.fr.ClockJumped(s.lease.ClockJumped(s.fr.now))
	s.expect()
	s.fr.HandOver()
	raid.Spoil(memory)
	if x := s.fr.tx.staged[0]; x.Borrowed != nil || !bytes.Equal(x.Data, filled(7)) {
		t.Error("the waiting result refers to the owner's memory")
	}
}
