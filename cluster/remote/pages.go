package remote

import (
	"errors"
	"slices"

	"clade/cluster/core/replication"
	"clade/membership"
)

// A message has a limited size, so a poll with many links is sent in pages, and assembled before
// anybody acts on it: a link that is missing from a poll has ended. For the same reason the first
// page has a field of its own. An earlier release finds no poll then, and refuses the message.

const (
	pageLinks = 256
	// unpagedLinks is for polls whose other links have ended or were declined, which takes few
	// bytes. Clusters with 255 volumes never need pages, so they work with earlier releases.
	unpagedLinks = 5 * pageLinks
)

// firstPage is a poll without its links. Each following message is a list of them.
type firstPage struct {
	Poll  poll `json:"poll"`
	Links int  `json:"links"`
}

// messenger is the part of transport.Conn that carries requests and replies.
type messenger interface {
	Send(message any) error
	Receive(message any) error
}

// paginate returns a poll as it is, or else its first page and the links to send after that.
func paginate(p *poll) (*poll, *firstPage, []linkInfo) {
	if p == nil {
		return nil, nil, nil
	}
	described := 0
	for i := range p.Links {
		if p.Links[i].Volume != "" {
			described++
		}
	}
	if described <= pageLinks && len(p.Links) <= unpagedLinks {
		return p, nil, nil
	}
	first := &firstPage{*p, len(p.Links)}
	first.Poll.Links = nil
	return nil, first, p.Links
}

func sendPages(c messenger, message any, links []linkInfo) error {
	err := c.Send(message)
	for page := range slices.Chunk(links, pageLinks) {
		if err == nil {
			err = c.Send(page)
		}
	}
	return err
}

// assemble reads the remaining pages.
func (f *firstPage) assemble(c messenger) (*poll, error) {
	if f.Links <= 0 || f.Links > membership.MaxLinks || f.Poll.Links != nil {
		return nil, errMalformedPoll
	}
	for len(f.Poll.Links) < f.Links {
		var page []linkInfo
		if err := c.Receive(&page); err != nil {
			return nil, err
		}
		if len(page) != min(pageLinks, f.Links-len(f.Poll.Links)) {
			return nil, errMalformedPoll
		}
		f.Poll.Links = append(f.Poll.Links, page...)
	}
	return &f.Poll, nil
}

var errMalformedPoll = errors.New("the poll is malformed")

func (q request) send(c messenger) error {
	var links []linkInfo
	q.Poll, q.Paged, links = paginate(q.Poll)
	return sendPages(c, q, links)
}

func (r reply) send(c messenger) error {
	var links []linkInfo
	r.Poll, r.Paged, links = paginate(r.Poll)
	return sendPages(c, r, links)
}

func receiveRequest(c messenger) (q request, err error) {
	err = c.Receive(&q)
	if err == nil && q.Paged != nil {
		q.Poll, err = q.Paged.assemble(c)
	}
	return q, err
}

func receiveReply(c messenger) (r reply, err error) {
	err = c.Receive(&r)
	if err == nil && r.Paged != nil {
		r.Poll, err = r.Paged.assemble(c)
	}
	return r, err
}

// index speeds up link. The list of links must not change afterwards.
func (p *poll) index() {
	p.byID = make(map[replication.ID]*linkInfo, len(p.Links))
	for i := range slices.Backward(p.Links) { // of duplicates, the first counts
		p.byID[p.Links[i].ID] = &p.Links[i]
	}
}
