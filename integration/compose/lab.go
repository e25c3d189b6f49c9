package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"clade/cluster/poll"
	"clade/integration/lab"
	"clade/integration/story"
)

// The demo overwrites a scratch volume, and the compose file's client writes to its last MiB.
// Neither touches e7.1, which is for the user's data.
const (
	volumeName  = "e7.250"
	volumeSlot  = 250
	scratchName = "demo-scratch"
	clientName  = "client"
	lookPause   = 200 * time.Millisecond
	stopSeconds = "1" // how long `down` lets a node hand over before it is killed: nothing is left to take over
)

var nodeNames = []string{"n1", "n2", "n3"}

// containers is the compose project on an engine. It implements lab.Site.
type containers struct {
	*engine
	project string // directory of the compose file
	extra   []string
	ids     map[string]string // container of each service
	network string            // of the SAN
	volumes int               // at least the demo's
}

// newLab returns the project in the directory that holds docker-compose.yml, on an engine. extra overrides the environment.
func newLab(e *engine, project string, extra ...string) *containers {
	return &containers{engine: e, project: project, extra: extra, ids: map[string]string{}}
}

// projectDir finds the compose file's directory from anywhere in the checkout.
func projectDir() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != "/"; dir = filepath.Dir(dir) {
		if mod, err := os.ReadFile(filepath.Join(dir, "go.mod")); err == nil && strings.HasPrefix(string(mod), "module clade\n") {
			return filepath.Join(dir, "integration", "compose"), nil
		}
	}
	return "", errors.New("this is not a checkout of Clade")
}

// runCompose runs a compose command in the project's directory, where .env is, and returns what it printed.
func (l *containers) runCompose(ctx context.Context, args ...string) (string, error) {
	if err := l.makeJoinSecret(); err != nil {
		return "", err
	}
	all := append(append([]string{}, l.compose...), args...)
	cmd := l.command(ctx, all[0], all[1:]...)
	cmd.Dir = l.project
	cmd.Env = append(append(l.env(), "CLADE_STAGE="+stage()), l.extra...)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%s: %w\n%s", strings.Join(all, " "), err, strings.TrimSpace(errOut.String()))
	}
	return out.String(), nil
}

// makeJoinSecret generates the file that docker-compose.yml describes, unless it exists.
func (l *containers) makeJoinSecret() error {
	path := filepath.Join(l.project, "secret", "join")
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700),
		os.WriteFile(path, []byte(rand.Text()+rand.Text()+"\n"), 0o644))
}

// stage is the stage of the Dockerfile to build: here bin/clade is at hand.
func stage() string {
	if s := os.Getenv("CLADE_STAGE"); s != "" {
		return s
	}
	return "local"
}

// find learns the containers of the project; false if not all of them are there.
func (l *containers) find(ctx context.Context) (bool, error) {
	for _, name := range append([]string{clientName}, nodeNames...) {
		out, err := l.runCompose(ctx, "ps", "-a", "-q", name)
		if err != nil {
			return false, err
		}
		if l.ids[name] = strings.TrimSpace(out); l.ids[name] == "" {
			return false, nil
		}
	}
	out, err := l.docker(ctx, "inspect", "--format", `{{range $name, $n := .NetworkSettings.Networks}}{{$name}}{{end}}`, l.ids[clientName])
	l.network = strings.TrimSpace(out) // the client is on the SAN alone
	return true, err
}

// up builds the image, starts everything, and creates the missing volumes.
func (l *containers) up(ctx context.Context) error {
	if _, err := l.runCompose(ctx, "build"); err != nil {
		return err
	}
	if _, err := l.runCompose(ctx, "up", "-d"); err != nil {
		return err
	}
	if all, err := l.find(ctx); err != nil || !all {
		return errors.Join(errors.New("not all containers run: see docker ps -a"), err)
	}
	ctx, cancel := context.WithTimeout(ctx, story.WaitMax)
	defer cancel()
	hasScratch := false
	err := lab.Await(ctx, l, "three nodes", func(s *lab.NodeStatus) bool {
		l.volumes = len(s.Volumes)
		for _, v := range s.Volumes {
			hasScratch = hasScratch || (v.Name == scratchName && v.Address == volumeName)
		}
		return lab.IsHealthy(l.Shape(), s)
	})
	if err == nil && l.volumes == 0 {
		err = l.createVolume(ctx, "--slot", "1", "--size", "512MiB")
	}
	if err == nil && !hasScratch { // this fails if another volume has the slot
		err = l.createVolume(ctx, scratchName, "--slot", fmt.Sprint(volumeSlot), "--size", "129MiB")
	}
	if err != nil {
		return err
	}
	return lab.AwaitHealthy(ctx, l)
}

// createVolume creates a volume that is open to all hosts, because Docker chooses their MACs.
func (l *containers) createVolume(ctx context.Context, args ...string) error {
	l.volumes++
	create := []string{"volume", "create", "--layout", "2+1", "--access", "open"}
	_, err := l.clade(ctx, "n1", append(create, args...)...)
	return err
}

// Down removes everything, including the disks and an engine that was started for the lab.
func (l *containers) Down() error {
	logs, _ := l.runCompose(context.Background(), "logs") // if Docker fails, so does the next call
	_, err := l.runCompose(context.Background(), "down", "-v", "--remove-orphans", "-t", stopSeconds)
	return errors.Join(lab.CheckLog([]byte(logs)), err, l.stop())
}

// clade runs a clade command in a service's container and returns what it printed.
func (l *containers) clade(ctx context.Context, service string, args ...string) (string, error) {
	return l.docker(ctx, append([]string{"exec", l.ids[service], "/clade"}, args...)...)
}

// patiently is like clade, but repeats a command that fails: a busy machine may be late with an answer.
func (l *containers) patiently(ctx context.Context, service string, args ...string) (string, error) {
	for began := time.Now(); ; {
		out, err := l.clade(ctx, service, args...)
		if err == nil || time.Since(began) > story.WaitMax {
			return out, err
		}
		if !poll.Sleep(ctx, lookPause) {
			return out, err
		}
	}
}

// stream runs a clade command in a service's container with these ends.
func (l *containers) stream(ctx context.Context, service string, in io.Reader, out io.Writer, args ...string) error {
	cmd := l.command(ctx, "docker", append([]string{"exec", "-i", l.ids[service], "/clade"}, args...)...)
	var errOut bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = in, out, &errOut
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("clade %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(errOut.String()))
	}
	return nil
}

// status decodes the status of a node. An unhealthy cluster is reported with exit code 4.
func (l *containers) status(ctx context.Context, node string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	out, err := l.clade(ctx, node, "status", "--json")
	var exit *exec.ExitError
	if err != nil && (!errors.As(err, &exit) || exit.ExitCode() != 4) {
		return err
	}
	return json.Unmarshal([]byte(out), into)
}

func (l *containers) Shape() lab.Spec {
	return lab.Spec{Name: "compose", Nodes: len(nodeNames), Slots: l.volumes}
}

func (l *containers) NodeNames() []string { return nodeNames }

func (l *containers) AskCluster(ctx context.Context) (*lab.NodeStatus, error) {
	return lab.AskInTurn(ctx, l)
}

func (l *containers) AskNode(ctx context.Context, node string) (*lab.NodeStatus, error) {
	s := &lab.NodeStatus{}
	return s, l.status(ctx, node, s)
}

func (l *containers) Do(f lab.Fault, node string) error {
	args, known := map[lab.Fault][]string{
		lab.FaultKill: {"kill"}, lab.FaultRestart: {"start"}, lab.FaultStop: {"pause"}, lab.FaultCont: {"unpause"},
		lab.FaultCutSAN: {"network", "disconnect", l.network}, lab.FaultHeal: {"network", "connect", l.network},
	}[f]
	if !known {
		return fmt.Errorf("containers do not support the fault %s", f)
	}
	_, err := l.docker(context.Background(), append(args, l.ids[node])...)
	return err
}

func (l *containers) Drain(ctx context.Context, node string, undo bool) error {
	how := "--wait"
	if undo {
		how = "--undo"
	}
	_, err := l.clade(ctx, node, "drain", node, how)
	return err
}
