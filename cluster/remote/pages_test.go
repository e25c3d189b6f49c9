package remote

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"testing"

	"clade/cluster/core/replication"
	"clade/membership"
)

// mailbox is a messenger that keeps what was sent.
type mailbox [][]byte

func (m *mailbox) Send(message any) error {
	body, err := json.Marshal(message)
	*m = append(*m, body)
	return err
}

func (m *mailbox) Receive(message any) error {
	if len(*m) == 0 {
		return io.EOF
	}
	body := (*m)[0]
	*m = (*m)[1:]
	return json.Unmarshal(body, message)
}

func pollOf(links int) *poll {
	p := &poll{Addresses: []string{"192.0.2.1:7773"}}
	for i := range links {
		p.Links = append(p.Links, linkInfo{ID: replication.ID{byte(i), byte(i >> 8), 1}, Volume: "e7.1",
			Layout: "2+1", View: &replication.View{Role: replication.Primary}, Offer: &offer{Name: "db"}})
	}
	return p
}

func TestLargePollsAreSentInPages(t *testing.T) {
	for links, messages := range map[int]int{1: 1, 256: 1, 257: 3, 1000: 5} {
		var m mailbox
		if err := (request{Poll: pollOf(links)}).send(&m); err != nil || len(m) != messages {
			t.Fatalf("%d links take %d messages, want %d: %v", links, len(m), messages, err)
		}
		for _, body := range m {
			if values := bytes.Count(body, []byte(",")); values > 16<<10 || len(body) > 512<<10 {
				t.Errorf("%d links: a message has %d values and %d bytes", links, values, len(body))
			}
		}
		var earlier struct{ Poll *poll } // an earlier release must not take a part for the whole
		if err := json.Unmarshal(m[0], &earlier); err != nil || (earlier.Poll != nil) != (messages == 1) {
			t.Errorf("%d links: an earlier release reads %+v, %v", links, earlier.Poll, err)
		}
		truncated := m[:len(m)-1]
		if _, err := receiveRequest(&truncated); err == nil {
			t.Errorf("%d links: the last message is not missed", links)
		}
		q, err := receiveRequest(&m)
		if err != nil || !reflect.DeepEqual(q.Poll, pollOf(links)) {
			t.Fatalf("%d links do not arrive: %v", links, err)
		}
		if err := (reply{Poll: q.Poll}).send(&m); err != nil {
			t.Fatal(err)
		}
		if r, err := receiveReply(&m); err != nil || !reflect.DeepEqual(r.Poll, q.Poll) {
			t.Fatalf("%d links do not return: %v", links, err)
		}
	}
}

func TestMalformedPagesAreRefused(t *testing.T) {
	for _, links := range []int{-1, 300, membership.MaxLinks + 1} {
		m := mailbox{}
		_ = m.Send(request{Paged: &firstPage{Links: links}})
		_ = m.Send(pollOf(3).Links)
		if _, err := receiveRequest(&m); !errors.Is(err, errMalformedPoll) {
			t.Errorf("%d links announced, and a page of 3: %v", links, err)
		}
	}
}
