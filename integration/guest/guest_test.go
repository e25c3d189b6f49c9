package guest

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
	"clade/integration/need"
)

var (
	keepCache = flag.String("guest.cache", "", "directory for packages and images (default: clade-guest in the user's cache)")
	long      = flag.Bool("guest.long", false, "every fault on every kind of SAN, both file systems, and booting: some minutes")
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func needLong(t testing.TB) {
	t.Helper()
	if !*long {
		t.Skip("takes minutes: -guest.long")
	}
}

// needPrograms ends a test on a machine that lacks one of some programs. The value of each is its Debian package.
func needPrograms(t testing.TB, programs map[string]string) {
	t.Helper()
	if lacks := missing(programs); len(lacks) > 0 {
		need.Missing(t, "Debian packages "+strings.Join(lacks, " "))
	}
}

// imageWith returns an image for guests, and ends a test on a machine that cannot build it.
func imageWith(t testing.TB, f Features) *Image {
	t.Helper()
	need.Consent(t, "downloads Debian packages for a guest")
	img, err := BuildImage(within(t, 10*time.Minute), cacheDir(t), f)
	if err != nil {
		need.Missing(t, "an image for guests: "+err.Error())
	}
	return img
}

func within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// built returns the clade program of this tree.
func built(t testing.TB) string { return need.Clade(t) }

func cacheDir(t testing.TB) string {
	t.Helper()
	dir := *keepCache
	if dir == "" {
		base, err := os.UserCacheDir()
		must(t, err)
		dir = filepath.Join(base, "clade-guest")
	}
	must(t, os.MkdirAll(dir, 0o755))
	return dir
}

// site is a lab with guests on its SAN.
type site struct {
	t   testing.TB
	lab *lab.Lab
	dir string

	nvmeGuests int
}

// newSite has open volumes, which behave alike on physical and virtual machines.
func newSite(t testing.TB, spec lab.Spec) *site {
	t.Helper()
	spec.NotStrict = true
	return startSite(t, spec)
}

// newDefaultSite is for tests of the manual. Its volumes have the defaults of a real cluster: they
// admit no host, and are strict in a virtual machine.
func newDefaultSite(t testing.TB, spec lab.Spec) *site {
	t.Helper()
	s := startSite(t, spec)
	s.clade("volume default-access nobody")
	for slot := 1; slot <= s.lab.Spec.Slots; slot++ {
		s.clade(fmt.Sprintf("volume detach e7.%d --everybody", slot))
	}
	return s
}

func startSite(t testing.TB, spec lab.Spec) *site {
	t.Helper()
	need.Root(t, "for network namespaces")
	needPrograms(t, tools)
	need.Consent(t, "downloads Debian packages for a guest")
	dir := need.ShortDir(t, "cg-")
	spec.Name, spec.Dir, spec.Held = strings.ToLower(filepath.Base(dir)), filepath.Join(dir, "lab"), true
	if spec.Binary == "" {
		spec.Binary = built(t)
	}
	if !*long {
		spec = spec.WithSmallDisks()
	}
	l, err := lab.Up(within(t, 10*time.Minute), spec, nil)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			for _, n := range l.Nodes {
				b, _ := os.ReadFile(l.LogPath(n.Name)) // for the reader of the failure only
				t.Logf("log of %s:\n%s", n.Name, b[max(0, len(b)-3000):])
			}
		}
		if err := l.Down(); err != nil {
			t.Error(err)
		}
	})
	return &site{t: t, lab: l, dir: dir}
}

// boot starts a guest with a NIC on each SAN path.
func (s *site) boot(name string, f Features) *Machine {
	s.t.Helper()
	img := imageWith(s.t, f)
	var nics []Nic
	for p := range s.lab.Spec.SANPaths {
		nics = append(nics, Nic{s.lab.SANBridge(p), s.lab.Spec.MTU})
	}
	began := time.Now()
	m, err := Boot(within(s.t, 15*time.Minute), Spec{Image: img, Dir: s.dir, Name: name,
		Space: s.lab.SANNamespace(), Nics: nics})
	must(s.t, err)
	s.t.Cleanup(func() { must(s.t, m.Close()) })
	s.t.Logf("%s is up after %.1f s", name, time.Since(began).Seconds())
	for p := range nics {
		s.run(m, fmt.Sprintf("ip link set eth%d up mtu %d", p, s.lab.Spec.MTU))
	}
	return m
}

// found is a script that waits until the driver has found a volume. Frames are lost on a busy machine, so it is told to look again and again.
func found(volume string) string {
	return fmt.Sprintf(`
for i in $(seq 600); do [ $((i %% 10)) = 1 ] && echo > /dev/etherd/discover; [ -b /dev/etherd/%[1]s ] && break; sleep 0.3; done
[ -b /dev/etherd/%[1]s ]
`, volume)
}

func (s *site) run(m *Machine, script string) string {
	s.t.Helper()
	out, err := m.Run(within(s.t, 15*time.Minute), script)
	must(s.t, err)
	return out
}

// clade runs a command on the first node, and returns its output.
func (s *site) clade(line string) string {
	s.t.Helper()
	dir := s.lab.DataDir(s.lab.Nodes[0].Name) // n1 may have been replaced
	out, err := s.lab.Run(within(s.t, 10*time.Minute), 0, append(strings.Fields(line), "--dir", dir))
	must(s.t, err)
	return strings.TrimSpace(out)
}

func (s *site) owner() string {
	s.t.Helper()
	name, err := lab.OwnerOf(within(s.t, 10*time.Minute), s.lab, 1)
	must(s.t, err)
	return name
}

func (s *site) healthy() {
	s.t.Helper()
	must(s.t, lab.AwaitHealthy(within(s.t, 10*time.Minute), s.lab))
}

// stopLoad stops a guest's load and reports the errors that it has seen.
func (s *site) stopLoad(ctx context.Context, m *Machine, name string) *Measure {
	s.t.Helper()
	r, err := m.Stop(ctx, name)
	must(s.t, err)
	s.reportErrors(m, name, r)
	return r
}

func (s *site) reportErrors(m *Machine, load string, r *Measure) {
	s.t.Helper()
	for _, e := range r.Errors {
		s.t.Errorf("%s, load %s: %s", m.spec.Name, load, e)
	}
}

// expectNotLogged fails the test if a guest's kernel log contains one of the texts.
func (s *site) expectNotLogged(m *Machine, texts ...string) {
	s.t.Helper()
	log := s.run(m, "dmesg")
	if slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(log, text) }) {
		s.t.Errorf("%s's log:\n%s", m.spec.Name, log)
	}
}
