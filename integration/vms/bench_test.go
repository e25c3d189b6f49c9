//go:build linux

package vms

import (
	"fmt"
	"testing"

	"golang.org/x/sync/errgroup"

	"clade/cluster/api"
)

// BenchmarkGuests times the management of guests' disks, in a small and a large cluster.
func BenchmarkGuests(b *testing.B) {
	s, created := newSiteOf(b, "lab", 3, 8<<30), 0
	h := s.newHost("h1")
	for range 3 {
		_, err := s.Shelves().Add(b.Context(), api.ShelfSpec{})
		check(b, err)
	}
	each := func(b *testing.B, from, to int, do func(name string) error) {
		var all errgroup.Group
		all.SetLimit(30)
		for i := from; i < to; i++ {
			all.Go(func() error { return do(fmt.Sprint("g", i)) })
		}
		check(b, all.Wait())
	}
	for _, volumes := range []int{40, 1000} {
		each(b, created, volumes, func(name string) error {
			_, err := s.CreateVolume(b.Context(), api.VolumeSpec{Name: name, SizeBytes: 1 << 20, Thin: true})
			return err
		})
		created = volumes
		run := func(name string, once func(*testing.B)) {
			b.Run(fmt.Sprint(volumes, " volumes/", name), func(b *testing.B) {
				for b.Loop() {
					once(b)
				}
			})
		}
		run("start 30", func(b *testing.B) {
			each(b, 0, 30, func(name string) error { return h.hook(name, "prepare", name) })
			b.StopTimer()
			each(b, 0, 30, func(name string) error { return h.hook(name, "release") })
			b.StartTimer()
		})
		run("list", func(b *testing.B) {
			_, err := s.Volumes(b.Context())
			check(b, err)
		})
		run("set and remove a schedule", func(b *testing.B) {
			for _, schedule := range []api.Schedule{{Daily: 7}, {}} {
				rule := api.SnapshotRule{All: true, Schedule: schedule}
				_, err := s.SetSnapshotRule(b.Context(), rule, api.ActionOptions{})
				check(b, err)
			}
		})
	}
}
