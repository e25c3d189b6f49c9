package lab

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"clade/aoe/initiator"
	"clade/integration/manual"
	"clade/integration/wait"
)

// A dialogue runs the commands of docs/operate/recovery.md in a lab: on a node, or on "the host",
// where the initiators are.
type dialogue struct {
	t     *testing.T
	l     *Lab
	c     *initiator.Client // of volume 1, if the test needs one
	token string            // the last token from clade node invite; TOKEN in the manual

	afterStep func(manual.Step) // may be nil
}

// service is the manual's command for starting a node. A lab runs clade serve instead.
const service = "systemctl enable --now clade"

// words returns pairs of a name in the manual and its equivalent on one of the lab's nodes.
func (d *dialogue) words(node string) []string {
	return []string{"10.0.0.", "10.77.0.", "/dev/sdb", d.l.diskPath(node, 0), "/dev/sdc", d.l.diskPath(node, 1), "/var/lib/clade", d.l.nodeDir(node), "eth1", sanNIC(0), "prod", d.l.Spec.Name}
}

// asShown translates the lab's names in a command's output back to the manual's.
func (d *dialogue) asShown(text string) string {
	var back []string
	for i := range d.l.Nodes {
		w := d.words(d.l.Nodes[i].Name)
		for k := 0; k < len(w); k += 2 {
			back = append(back, w[k+1], w[k])
		}
	}
	return strings.TrimRight(strings.ReplaceAll(strings.NewReplacer(back...).Replace(text), "clade serve --dir /var/lib/clade", service), "\n")
}

// place matches where the manual says to run commands, as in "On n1 and n2".
var place = regexp.MustCompile(`(?i)\bon\s+(?:the\s+(host)|(n\d(?:(?:,|\s+and)\s+n\d)*))`)

// placesIn returns the machines that a text names last, or otherwise previous.
func placesIn(text string, previous []string) []string {
	all := place.FindAllStringSubmatch(text, -1)
	if len(all) == 0 {
		return previous
	}
	return regexp.MustCompile(`host|n\d`).FindAllString(all[len(all)-1][0], -1)
}

// play runs the steps of a procedure, and compares the output where the page shows it. Machines
// that recover a cluster wait for each other, so clade recover runs beside the following commands.
func (d *dialogue) play(steps []manual.Step) {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	var places []string
	for _, s := range steps {
		if places = placesIn(s.Prose, places); places == nil {
			d.t.Fatalf("the page does not say where to run %q", s.Commands)
		}
		for _, node := range places {
			for _, command := range s.Commands {
				typed := strings.TrimPrefix(strings.Replace(command, service, "clade serve", 1), "clade ")
				if strings.HasPrefix(typed, "recover") {
					if strings.Contains(s.Output, "--token") { // the machines start together, so none can wait for it
						typed += " " + printedSecret.FindString(s.Output)
					}
					waiting.Go(func() { d.runs(node, typed, s.Output) })
					continue
				}
				waiting.Wait()
				if typed == "status" {
					d.awaitHealthy(node)
				} else {
					d.runs(node, typed, s.Output)
				}
			}
		}
		if d.afterStep != nil {
			d.afterStep(s)
		}
	}
}

// awaitHealthy repeats clade status until it succeeds, as the last step of a procedure asks.
func (d *dialogue) awaitHealthy(node string) {
	wait.NoError(d.t, func() error {
		if text, err := d.try(node, "status"); err != nil {
			return fmt.Errorf("%s# clade status: %w\n%s", node, err, text)
		}
		return nil
	})
}

// runs runs a command, and compares its output with the manual's.
func (d *dialogue) runs(node, typed, want string) {
	text := intactExtra.ReplaceAllString(d.run(node, typed), "")
	if want != "" && plain(text) != plain(want) {
		d.t.Errorf("%s# clade %s prints\n%s\n\nbut docs/operate/recovery.md says\n%s", node, typed, text, want)
	}
}

var (
	size     = regexp.MustCompile(`[\d.]+ [MG]iB`)
	aTime    = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)`)
	question = regexp.MustCompile(`(?:type (its name|\S+): |\[y/N\] )$`)
	progress = regexp.MustCompile(`(?mi)^waiting for .*$`)
	invited  = regexp.MustCompile(`clade join (\S+)`)

	printedSecret = regexp.MustCompile(`--token \S+`)

	// intactExtra matches what clade recover says of a drill's volumes, which the page lacks.
	intactExtra = regexp.MustCompile(`(?m)^e7\.[2-9] .* disks were found; nothing is lost\.$`)
)

// plain removes what differs between runs: times, sizes, progress messages, and line breaks, which
// depend on the length of paths.
func plain(text string) string {
	text = strings.Join(strings.Fields(progress.ReplaceAllString(text, "")), " ")
	return size.ReplaceAllString(aTime.ReplaceAllString(text, "TIME"), "SIZE")
}

// run runs a command that must succeed, and returns its output.
func (d *dialogue) run(node, typed string) string {
	if typed == "serve" {
		at, err := d.l.index(node)
		if err == nil {
			err = d.l.Serve(at)
		}
		for began := time.Now(); err == nil; time.Sleep(statusRetryMs * time.Millisecond) { // until the node answers
			if _, silent := d.l.AskNode(d.t.Context(), node); silent == nil {
				return ""
			} else if time.Since(began) > bootMax {
				err = silent
			}
		}
		d.t.Errorf("%s# clade serve: %v", node, err)
		return ""
	}
	text, err := d.try(node, typed)
	if err != nil {
		d.t.Errorf("%s# clade %s: %v\n%s", node, typed, err, text)
	}
	return text
}

// try runs a command, and answers its prompts as the manual does: with the requested name, or yes.
func (d *dialogue) try(node, typed string) (string, error) {
	name, space := node, d.l.InitiatorNamespace()
	if node == "host" {
		name = d.l.Nodes[0].Name
	} else {
		at, err := d.l.index(node)
		if err != nil {
			return "", err
		}
		space = d.l.nodeNamespace(at)
	}
	args := strings.Fields(strings.NewReplacer(slices.Concat(d.words(name), []string{"TOKEN", d.token})...).Replace(typed))
	cmd := d.l.command(name, args)
	cmd.Env = append(cmd.Env, "CLADE_DIR="+d.l.nodeDir(name))
	text, err := d.answer(cmd, space)
	if m := invited.FindStringSubmatch(text); m != nil {
		d.token = m[1]
	}
	return d.asShown(text), err
}

// answerMax is the timeout of a command, including any wait for other machines.
const answerMax = ample

// answer runs a command until it ends, and returns what a terminal shows.
func (d *dialogue) answer(cmd *exec.Cmd, space string) (string, error) {
	in, err := cmd.StdinPipe()
	if err != nil {
		return "", err
	}
	r, out := io.Pipe()
	cmd.Stdout, cmd.Stderr = out, out
	if err := inside(space, cmd.Start); err != nil {
		return "", err
	}
	var got strings.Builder
	read := make(chan struct{})
	go func() {
		defer close(read)
		for b := bufio.NewReader(r); ; {
			c, err := b.ReadByte()
			if err != nil {
				return
			}
			got.WriteByte(c)
			if q := question.FindStringSubmatch(got.String()); q != nil {
				says := q[1]
				switch says {
				case "":
					says = "yes"
				case "its name":
					says = d.l.Spec.Name
				}
				got.WriteString(says + "\n")
				_, _ = fmt.Fprintln(in, says)
			}
		}
	}()
	late := time.AfterFunc(answerMax, func() { _ = cmd.Process.Kill() }) // it may have ended
	err = cmd.Wait()
	late.Stop()
	_ = out.Close() // ends the reader
	<-read
	return got.String(), err
}

// statuses returns what clade status prints on each node that runs.
func (d *dialogue) statuses() (texts []string) {
	for i := range d.l.Nodes {
		name := d.l.Nodes[i].Name
		if n, err := d.l.Running(name); err == nil && n > 0 {
			said, _ := d.try(name, "status") // fails unless the cluster is healthy
			texts = append(texts, said)
		}
	}
	return texts
}

// emptyDisk creates a blank disk file for a node. Numbers start at 0.
func (l *Lab) emptyDisk(t *testing.T, node string, number int) {
	t.Helper()
	must(t, os.WriteFile(l.diskPath(node, number), nil, 0o600))
	must(t, os.Truncate(l.diskPath(node, number), int64(l.Spec.diskBytes())))
}
