//go:build linux

package csi

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"clade/cluster/daemon"
)

func example(t *testing.T, name string) string {
	raw, err := os.ReadFile("../../package/csi/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

// accepts validates a plugin command line, and checks that its explicit and default paths are
// mounted.
func accepts(t *testing.T, args, mounted []string) {
	t.Helper()
	cmd := NewCommand()
	if err := cmd.ParseFlags(args[1:]); err != nil || args[0] != "csi" {
		t.Fatalf("%q: %v", args, err)
	}
	flags := []string{"endpoint", "state-dir", "cgroup"}
	if cmd.Flag("mode").Value.String() == "controller" {
		flags = flags[:1]
	}
	for _, flag := range flags {
		path, found := strings.TrimPrefix(cmd.Flag(flag).Value.String(), "unix://"), false
		for _, dir := range mounted {
			found = found || strings.HasPrefix(path+"/", dir+"/")
		}
		if !found {
			t.Errorf("--%s %q is not in %q", flag, path, mounted)
		}
	}
}

func TestManifestsFitTheProgram(t *testing.T) {
	driver, plugins := NewCommand().Flag("driver-name").DefValue, 0
	for in := yaml.NewDecoder(strings.NewReader(example(t, "kubernetes.yaml"))); ; {
		var doc struct {
			Kind, Provisioner string
			Metadata          struct{ Name string }
			Spec              struct {
				Template struct {
					Spec struct {
						Containers []struct {
							Name, Image string
							Args        []string
							Mounts      []map[string]any `yaml:"volumeMounts"`
						}
					}
				}
			}
		}
		if err := in.Decode(&doc); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		if (doc.Kind == "CSIDriver" && doc.Metadata.Name != driver) ||
			(doc.Kind == "StorageClass" && doc.Provisioner != driver) {
			t.Errorf("%s %s does not name the driver %s", doc.Kind, doc.Metadata.Name, driver)
		}
		for _, c := range doc.Spec.Template.Spec.Containers {
			if c.Name != "clade" {
				continue
			}
			var mounted []string
			for _, m := range c.Mounts {
				mounted = append(mounted, m["mountPath"].(string))
			}
			accepts(t, c.Args, mounted)
			if plugins++; !strings.HasSuffix(c.Image, ":"+daemon.Version) {
				t.Errorf("the image %s is not of version %s", c.Image, daemon.Version)
			}
		}
	}
	if plugins != 2 {
		t.Errorf("%d containers run the plugin", plugins)
	}

	job := example(t, "clade-csi.nomad.hcl")
	all := func(pattern string) (out []string) {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(job, -1) {
			out = append(out, m[1])
		}
		return out
	}
	accepts(t, all(`(?m)^ +"(csi|--.*)",$`), append(all(`"/[^:"]+:(/[^:"]+)`), all(`mount_dir += "(.*)"`)...))
}

// The checksum lets this test notice an outdated manifest without Helm.
func TestTheManifestIsGeneratedFromTheChart(t *testing.T) {
	var files []string
	err := fs.WalkDir(os.DirFS("../../package/csi"), "chart", func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.New()
	for _, name := range slices.Sorted(slices.Values(files)) {
		sum.Write([]byte(example(t, name)))
	}
	if !strings.Contains(example(t, "kubernetes.yaml"), fmt.Sprintf("checksum %x.", sum.Sum(nil)[:8])) {
		t.Error("the chart has changed: make manifest")
	}
}

func TestDeploymentsRecoverAutomatically(t *testing.T) {
	for file, wanted := range map[string]map[string]int{
		"kubernetes.yaml": {
			`[clade, csi, ping, "unix:///csi/csi.sock"]`: 2, "requiredDuringScheduling": 1, "maxSurge: 0": 1,
			"kind: VolumeSnapshotClass": 1, "--extra-create-metadata": 1,
		},
		"clade-csi.nomad.hcl": {`mode = "delay"`: 1, "health_timeout =": 1},
	} {
		text := strings.Join(strings.Fields(example(t, file)), " ")
		for words, n := range wanted {
			if got := strings.Count(text, words); got != n {
				t.Errorf("%s has %q %d times, want %d", file, words, got, n)
			}
		}
	}
}
