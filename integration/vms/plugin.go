package vms

import (
	_ "embed" // for Player
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"clade/cluster/refusal"
)

// Player is the Perl program that calls the plugin.
//
//go:embed play.pl
var Player string

// PluginFile is the plugin's path from a directory of integration.
const PluginFile = "../../cmd/clade/package/proxmox/CladePlugin.pm"

// The first arguments of most methods, in either order.
const (
	storeID = "vm"
	scfg    = "SCFG"
)

// Machine is a host on which Player runs.
type Machine interface {
	// Sh runs a script in the player's directory, and returns its output.
	Sh(script string) string
	// Kill ends the running 'clade proxmox' immediately.
	Kill()
	// SetCutOff takes the host off the network, or puts it back.
	SetCutOff(cut bool)
	// SetMembers writes /etc/pve/.members.
	SetMembers(text string)

	// These take the path of a link. Read and Write use the device's first sector, without a cache.
	Read(link string) string
	Write(link, text string) error
	Size(link string) uint64

	// Leftovers returns the links, claims and devices that the host has.
	Leftovers() []string
}

// Plugin is the storage "vm" on one host.
type Plugin struct {
	Machine

	T          testing.TB
	Name       string
	Properties map[string]string
	Shared     []string // the types that the plugin has declared shared
}

// Try calls a method in list context.
func (p *Plugin) Try(method string, args ...any) ([]any, error) {
	p.T.Helper()
	call, err := json.Marshal(append([]any{p.Properties, method}, args...))
	check(p.T, err)
	var answer struct {
		Result     []any
		Error      string
		Properties map[string]string `json:"scfg"`
		Shared     []string
	}
	text := p.Sh(fmt.Sprintf("printf '%%s\\n' %s > call; cat result", refusal.Quote(string(call))))
	check(p.T, json.Unmarshal([]byte(text), &answer))
	if answer.Error != "" {
		return nil, errors.New(answer.Error)
	}
	p.Properties, p.Shared = answer.Properties, answer.Shared
	return answer.Result, nil
}

// Call returns the first result of a method that must succeed.
func (p *Plugin) Call(method string, args ...any) any {
	p.T.Helper()
	result, err := p.Try(method, args...)
	if err != nil {
		p.T.Fatalf("%s: %s%v: %v", p.Name, method, args, err)
	}
	return first(result)
}

func first(result []any) any {
	if len(result) == 0 {
		return nil
	}
	return result[0]
}

// Path returns the link of a disk, or of its snapshot.
func (p *Plugin) Path(disk string, snapshot ...any) string {
	p.T.Helper()
	return fmt.Sprint(p.Call("path", append([]any{scfg, disk, storeID}, snapshot...)...))
}

// List returns the volume IDs of a guest, or with nil of all guests.
func (p *Plugin) List(vmid any) (ids []string) {
	p.T.Helper()
	images, _ := p.Call("list_images", storeID, scfg, vmid).([]any)
	for _, image := range images {
		fields, _ := image.(map[string]any)
		ids = append(ids, fmt.Sprint(fields["volid"]))
	}
	return ids
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expect(t testing.TB, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}
