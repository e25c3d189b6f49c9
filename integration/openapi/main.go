// Command openapi generates a TypeScript client from the OpenAPI description with standard tools,
// and runs client.mts against a cluster in this process. It needs Node.js 26, and downloads the
// tools.
package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/local/datadir"
	"clade/integration/lab"
)

//go:embed client.mts
var program []byte

// openapi-typescript needs the compiler API of TypeScript 5.
const script = `
npm install --silent --no-package-lock --ignore-scripts --prefix . \
	openapi-typescript@7.13.0 openapi-fetch@0.17.0 typescript@5.9.3 @types/node@26.6.13
npx openapi-typescript "$CLADE_URL/v1/openapi.json" --output clade.d.ts
npx tsc --strict --skipLibCheck --noEmit --target esnext --module nodenext client.mts
node client.mts`

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "openapi:", err)
		os.Exit(1)
	}
}

func run() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp("", "clade-openapi-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := os.WriteFile(filepath.Join(dir, "client.mts"), program, 0o600); err != nil {
		return err
	}
	spec := lab.Spec{Name: "prod", Dir: filepath.Join(dir, "lab"), SizeBytes: 8 << 20}
	cluster, err := lab.NewMemory(ctx, spec)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Down()) }()
	url, token, err := credentials(ctx, filepath.Join(spec.Dir, "n1", datadir.SocketFile))
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), "CLADE_URL="+url, "CLADE_TOKEN="+token)
	return cmd.Run()
}

// credentials returns the HTTP address of the node with an admin socket, and a new admin token.
func credentials(ctx context.Context, socket string) (url, secret string, _ error) {
	node, err := client.New(client.Config{Addresses: []string{"unix:" + socket}})
	if err != nil {
		return "", "", err
	}
	var status lab.NodeStatus
	if err := node.Do(ctx, "GET", "/v1/status", nil, &status); err != nil {
		return "", "", err
	}
	token, err := node.CreateToken(ctx, api.TokenSpec{Name: "generated", Role: "admin"})
	if err != nil {
		return "", "", err
	}
	return status.Page, token.Secret, nil
}
