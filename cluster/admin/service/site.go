package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
)

// How many volumes a command works on simultaneously. A peer accepts 16 connections, and its polls
// and transfers need some of them. A sync needs none of its own, and mostly waits for polls.
const siteParallelism, syncParallelism = 8, 64

// Site executes a command for every volume and group that is replicated with a peer. That is a loop
// and no transaction: it continues after a refusal, and can be repeated.
//
// A site's guards are stricter than those of one volume, because nobody has looked at each volume.
// What is only a warning there is skipped or refused here.
type Site struct {
	service *Service
	each    *Replication
}

// Site returns the commands for whole sites.
func (s *Service) Site() Site { return Site{s, s.Replication} }

// skipped is the error for a volume or group to which a site's command does not apply.
type skipped string

func (s skipped) Error() string { return string(s) }

const notReplicated = skipped("it is no longer replicated")

func (s Site) contents(ctx context.Context, peer string) (*siteContents, error) {
	if err := s.service.node.Barrier(ctx); err != nil {
		return nil, err
	}
	state, st, err := s.service.cluster.readPeer(ctx, peer)
	if err != nil {
		return nil, err
	}
	return contentsOf(st, state, peer)
}

// step is a site's command for one volume or group.
type step func(*replicated) (*api.Result, error)

// repeat executes a step for all items, and returns those for which it has succeeded.
func repeat(items []*replicated, parallelism int, do step) (_ *api.SiteResult, done []*replicated) {
	out := &api.SiteResult{Outcomes: make([]api.SiteOutcome, len(items)), Notes: []string{}}
	var steps errgroup.Group
	steps.SetLimit(parallelism)
	for i, it := range items {
		steps.Go(func() error {
			out.Outcomes[i] = outcomeOf(it, do)
			return nil
		})
	}
	_ = steps.Wait() // the outcomes have the errors
	for i, o := range out.Outcomes {
		if o.Result != nil {
			done = append(done, items[i])
		}
	}
	return out, done
}

func outcomeOf(it *replicated, do step) api.SiteOutcome {
	o := api.SiteOutcome{Volume: it.members[0].Name, Address: it.members[0].Address}
	if it.group != nil {
		o = api.SiteOutcome{Group: it.group.Name}
	}
	switch result, err := do(it); {
	case errors.As(err, new(skipped)):
		o.Skipped = err.Error()
	case err != nil:
		o.Error = err.Error()
	default:
		o.Result = result
		o.Summary = strings.Join(slices.Concat(result.Effects[:1], result.Warnings), " ")
	}
	return o
}

// changeRoles is repeat for a step that depends on what the owners report.
func (s Site) changeRoles(ctx context.Context, c *siteContents, dryRun bool, do step) (*api.SiteResult, []*replicated) {
	out, done := repeat(c.items, siteParallelism, func(it *replicated) (*api.Result, error) {
		it, err := s.service.cluster.awaitOwners(ctx, it, isReported)
		if err != nil {
			return nil, err
		}
		return do(it)
	})
	out.DryRun = dryRun
	return out, done
}

// Sync syncs all primaries.
func (s Site) Sync(ctx context.Context, peer string, opt api.SiteSyncOptions) (*api.SiteResult, error) {
	c, err := s.contents(ctx, peer)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(time.Duration(opt.TimeoutMs)*time.Millisecond, math.MaxInt64))
	defer cancel()
	out, _ := repeat(c.items, syncParallelism, func(it *replicated) (*api.Result, error) {
		result, err := s.sync(ctx, it)
		if err != nil && !errors.As(err, new(skipped)) && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = errors.New("the recovery point has not arrived in time")
		}
		return result, err
	})
	return out, nil
}

func (s Site) sync(ctx context.Context, it *replicated) (*api.Result, error) {
	it, err := s.service.cluster.awaitRole(ctx, it)
	if err != nil {
		return nil, err
	}
	if it.link != nil && it.link.Role == api.RoleReplica {
		return nil, skipped("it is a replica")
	}
	return s.each.Sync(ctx, it.ref())
}

// Verify verifies all volumes, and has an outcome for each member of a group.
func (s Site) Verify(ctx context.Context, peer string) (*api.SiteResult, error) {
	c, err := s.contents(ctx, peer)
	if err != nil {
		return nil, err
	}
	return s.verify(ctx, c.items...), nil
}

// VerifyGroup is Verify for the members of one group.
func (s Site) VerifyGroup(ctx context.Context, group string) (*api.SiteResult, error) {
	if err := s.service.node.Barrier(ctx); err != nil {
		return nil, err
	}
	_, it, err := s.service.cluster.read(ctx, Ref{Name: group, Group: true})
	if err != nil {
		return nil, err
	}
	if err := it.checkLinked(); err != nil {
		return nil, err
	}
	return s.verify(ctx, it), nil
}

func (s Site) verify(ctx context.Context, items ...*replicated) *api.SiteResult {
	var volumes []*replicated
	for _, it := range items {
		for _, v := range it.members {
			volumes = append(volumes, replicatedVolume(v))
		}
	}
	out, _ := repeat(volumes, siteParallelism, func(it *replicated) (*api.Result, error) {
		if it.stopped() && it.link.Role == api.RoleReplica {
			return nil, notReplicated
		}
		return s.each.Verify(ctx, it.ref().Name)
	})
	return out
}

// Demote demotes all primaries that the other side can take over.
func (s Site) Demote(ctx context.Context, peer string, opt api.DemoteOptions) (*api.SiteResult, error) {
	c, err := s.contents(ctx, peer)
	if err != nil {
		return nil, err
	}
	out, done := s.changeRoles(ctx, c, opt.DryRun, func(it *replicated) (*api.Result, error) {
		return s.demote(ctx, it, opt)
	})
	if len(c.others) > 0 {
		out.Notes = append(out.Notes, fmt.Sprintf("These volumes are not replicated to %s, so they stay at this "+
			"site: %s", peer, strings.Join(c.others, ", ")))
	}
	if len(done) > 0 {
		out.Notes = append(out.Notes, fmt.Sprintf("To complete the switchover, run on %s: %s", peer,
			refusal.Command("replication", "promote", "--peer", c.cluster)))
	}
	return out, nil
}

func (s Site) demote(ctx context.Context, it *replicated, opt api.DemoteOptions) (*api.Result, error) {
	switch {
	case it.link == nil, it.stopped() && it.all(isReplica):
		return nil, notReplicated
	case it.stopped():
		return nil, fail(api.CodeConflict, it.link.Next, "it stays primary, because it is no longer replicated")
	case it.link.State == api.ReplicationSplitBrain: // this side may have the newest data
		return nil, errors.New("both sides are primary; first run clade replication resync on the side whose " +
			"writes you discard")
	case opt.Force, it.all(isReplica):
		return s.each.Demote(ctx, it.ref(), opt)
	}
	plan, err := s.each.Demote(ctx, it.ref(), api.DemoteOptions{DryRun: true})
	switch {
	case err == nil && len(plan.Blockers) > 0:
		return nil, fmt.Errorf("it stays primary, because neither site could serve it. %s To demote it anyway: %s",
			strings.Join(plan.Blockers, " "), it.command("demote"))
	case err != nil, opt.DryRun:
		return plan, err
	}
	return s.each.Demote(ctx, it.ref(), opt)
}

// Promote promotes all replicas, except abandoned ones. The peer may have been removed.
func (s Site) Promote(ctx context.Context, peer string, opt api.PromoteOptions) (*api.SiteResult, error) {
	if opt.At != "" {
		return nil, invalid("a snapshot belongs to one volume or group; for a site, give a time with before")
	}
	before, err := checkPromoteOptions(opt)
	if err != nil {
		return nil, err
	}
	c, err := s.contents(ctx, peer)
	if err != nil {
		return nil, err
	}
	var back *time.Duration
	if !before.IsZero() {
		back = new(time.Since(before))
		opt.Before = before.Format(time.RFC3339Nano) // an age would mean another time for each volume
	}
	out, done := s.changeRoles(ctx, c, opt.DryRun, func(it *replicated) (*api.Result, error) {
		if c.abandoned(it, back) {
			return nil, c.skipAbandoned(it)
		}
		return s.promote(ctx, c, it, opt)
	})
	for i, o := range out.Outcomes {
		if o.Result != nil {
			out.Outcomes[i].Summary = o.Result.Effects[0] // the notes sum up the rest
		}
	}
	out.Notes = append(out.Notes, c.afterPromotion(done, opt)...)
	return out, nil
}

func (s Site) promote(ctx context.Context, c *siteContents, it *replicated, opt api.PromoteOptions) (
	*api.Result, error) {
	switch x := it.link; {
	case it.all(isPrimary) && opt.Before != "":
		return nil, skipped("it is already primary, and keeps its present data")
	case x == nil:
		return newResult(opt.DryRun, it.subject()+" is already the primary; nothing changes."), nil
	case !opt.Force && x.Role == api.RolePrimary && x.Diverged(): // a switchover promises all writes
		return nil, fmt.Errorf("it is already primary, but may lack writes that were made on %s, because the "+
			"two sides have diverged; see clade replication status", x.Peer)
	}
	result, err := s.each.Promote(ctx, it.ref(), opt)
	// The primary may have been deleted since the last poll.
	if r := s.service.Replication; err != nil && !opt.Force && r != nil && r.links.Ended(ctx, it.members[0].ID) {
		return nil, c.skipAbandoned(it)
	}
	return result, err
}

// afterPromotion says what is left to do for a site, given the status before its promotion.
func (c *siteContents) afterPromotion(promoted []*replicated, opt api.PromoteOptions) (notes []string) {
	var closed, damaged, unscheduled []string
	diverges := false
	for _, it := range promoted {
		if it.link == nil {
			continue
		}
		forced := opt.Force && it.link.Role == api.RoleReplica
		diverges = diverges || (forced && !it.link.Own && !it.stopped())
		if (forced || opt.Schedule) && !it.scheduled(opt) {
			unscheduled = append(unscheduled, report.NearSide(it.link))
		}
		for _, v := range it.members {
			if v.Replication == nil || v.Replication.Membership != "" { // see the group's outcome
				continue
			}
			if v.Access == report.AccessNobody {
				closed = append(closed, v.Address)
			}
			if v.IsReplica() && v.Replication.Damaged {
				damaged = append(damaged, v.Address)
			}
		}
	}
	list := func(what string, names []string) {
		if len(names) > 0 {
			notes = append(notes, what+": "+strings.Join(names, ", "))
		}
	}
	list("These are damaged, so check their data", damaged)
	list("No host is attached to these yet (see clade volume attach)", closed)
	if opt.Schedule {
		list("These now have a snapshot schedule, with the retention of their recovery points", unscheduled)
	} else {
		list("These have no snapshot schedule, and get no recovery points while they are not replicated "+
			"(see --schedule, clade snapshot schedule and clade group schedule)", unscheduled)
	}
	if diverges {
		notes = append(notes, fmt.Sprintf("Later writes at %s are missing here. Keep hosts away from that site, "+
			"and when it is reachable, run there: %s", c.peer,
			refusal.Command("replication", "resync", "--peer", c.cluster)))
	}
	return notes
}

// Resync resyncs the volumes and groups that are in a split brain.
func (s Site) Resync(ctx context.Context, peer string, opt api.DemoteOptions) (*api.SiteResult, error) {
	c, err := s.contents(ctx, peer)
	if err != nil {
		return nil, err
	}
	out, _ := s.changeRoles(ctx, c, opt.DryRun, func(it *replicated) (*api.Result, error) {
		return s.resync(ctx, it, opt)
	})
	return out, nil
}

func (s Site) resync(ctx context.Context, it *replicated, opt api.DemoteOptions) (*api.Result, error) {
	switch x := it.link; {
	case x == nil, it.stopped():
		return nil, notReplicated
	case x.State == api.ReplicationSplitBrain:
	case x.State == api.ReplicationNeedsResync && x.Role == api.RoleReplica:
		return nil, skipped("it is not in a split brain, but needs a resync. If the other side has the " +
			"better data: " + it.command("resync"))
	case x.State == api.ReplicationNeedsResync:
		return nil, skipped("it is not in a split brain; see clade replication status")
	case it.all(isReplica):
		return unchanged(opt.DryRun, it), nil
	default:
		// A site that has just returned may not show the split brain yet. A dry run asks the peer.
		_, err := s.each.Resync(ctx, it.ref(), api.DemoteOptions{DryRun: true})
		if rejectedAs(err, api.CodeConflict) && x.State != api.ReplicationUnreachable {
			return nil, skipped(err.Error())
		}
		if err != nil && !rejectedAs(err, api.CodeInUse) {
			return nil, err
		}
	}
	return s.each.Resync(ctx, it.ref(), opt)
}
