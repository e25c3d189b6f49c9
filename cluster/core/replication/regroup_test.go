package replication

import "testing"

// regroup tells the site's volumes that they are a group with that many original members.
func (x *site) regroup(members int) {
	for i, s := range x.sides {
		x.g.members[i].must(s, Request{Op: OpStart, Link: link, Role: Primary, Group: testGroup,
			Members: uint8(members), Keep: Retention{Hourly: 1}})
	}
}

func (x *site) mayGroup() bool {
	var views []View
	for _, s := range x.sides {
		views = append(views, viewOf(&s.seen, x.g.nowMs, 0))
	}
	return MayGroup(views)
}

// regroupStory groups three replicated volumes. One leaves while a set has not reached it.
func regroupStory() {
	g := newLinkedVolumes(1, len(memberBlocks), none)
	prod, dr := g.sites[0], g.sites[1]
	g.regrouping = true
	prod.replicate()
	g.tick(dayMs)
	prod.replicate()
	yesterday := dr.sides[0].seen.Snapshots[0].ID

	prod.regroup(3)
	prod.replicate(dr.lateSide())
	expect(!dr.mayGroup(), "replicas become a group that could not be promoted")
	g.rounds(10)
	expect(dr.mayGroup(), "the first set never arrives")
	dr.regroup(3)
	g.regrouping = false
	got, _ := dr.drill()
	expect(got == prod.present(), "the new group cannot be promoted")
	expect(!dr.sides[0].seen.Link.Full, "grouping causes a full transfer")
	prod.replicate()
	prod.checkCaughtUp()
	expect(find(&dr.sides[0].seen, yesterday) != nil, "grouping deletes history")

	prod.replicate(dr.lateSide())
	g.regrouping = true
	for _, x := range g.sites {
		_ = x.remove()
		x.regroup(2)
		x.regroup(3) // a late request
	}
	g.regrouping = false
	prod.replicate()
	prod.checkCaughtUp()
	expect(!dr.sides[0].seen.Link.Full, "leaving causes a full transfer")
}

func TestRunningLinksFormAndLeaveAGroup(t *testing.T) {
	if why := caught(regroupStory); why != "" {
		t.Error(why)
	}
}
