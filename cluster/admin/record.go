package admin

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/disks"
	"clade/membership"
)

// recordMax bounds the log text of one command, in bytes.
const recordMax = 400

// record is audit for the caller of a request.
func (s *Server) record(req *http.Request, what string, err error) { s.audit(req.Context(), what, err) }

// audit writes to the log of every node who gave which command, and its result.
func (s *Server) audit(ctx context.Context, what string, err error) {
	result := "done"
	if err != nil {
		result = "failed: " + err.Error()
	}
	text := fmt.Sprintf("%s; by %s, through node %s: %s",
		oneLine(what), callerOf(ctx).name, s.opt.Config.Node, oneLine(result))
	now := time.Now().UnixMilli()
	s.node.Said(now, text) // before the answer: what was done is in the log even if the node stops next
	s.wg.Go(func() { s.node.Tell(now, text) })
}

// oneLine shows what people typed as one line of text without anything that a terminal, or a reader's eye, takes for more.
func oneLine(text string) string {
	var b strings.Builder
	for _, r := range text {
		if b.Len() > recordMax {
			b.WriteString("...")
			break
		}
		if unicode.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return b.String()
}

// describe says what a request asks for, in the words of clade's commands. It never has secrets: those that a cluster knows are hashes, and left out.
func (s *Server) describe(ctx context.Context, q *wire.AdminRequest) string {
	st, err := s.node.State(ctx)
	if err != nil {
		st = &membership.State{} // then numbers have to do
	}
	switch q.Kind {
	case "delete", "scrub":
		return "volume " + q.Kind + " " + st.VolumeName(q.Vol)
	case "snapshot":
		return describeSnapshot(st.VolumeName(q.Vol), q.Snapshot)
	case "control":
		return describeControl(st.VolumeName(q.Vol), q.Control)
	}
	if err := q.Parse(); err == nil {
		if c, ok := q.Command.(membership.Command); ok {
			return c.Text(st)
		}
	}
	return q.Kind + " " + q.Type
}

func describeControl(volume string, c *aoe.ControlRequest) string {
	if c == nil {
		return "volume " + volume
	}
	switch c.Kind {
	case aoe.ControlConfigSet, aoe.ControlConfigForce:
		return fmt.Sprintf("config string of volume %s becomes %q", volume, c.Config)
	case aoe.ControlMaskEdit:
		return fmt.Sprintf("mask of volume %s changes at %d entries", volume, len(c.Directives))
	}
	return fmt.Sprintf("volume %s is reserved for %v", volume, c.MACs)
}

func describeDisk(q *disks.AddRequest) string {
	switch {
	case q.DryRun:
		return "dry run for disk " + q.Path
	case q.Replace != 0:
		return fmt.Sprintf("disk replace %d %s", q.Replace, q.Path)
	case q.Attach != 0:
		return fmt.Sprintf("disk attach %d %s", q.Attach, q.Path)
	}
	return "disk add " + q.Path
}
