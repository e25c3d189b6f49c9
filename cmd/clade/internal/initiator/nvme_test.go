package initiator

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestANameOfBothAFileAndAVolumeIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "db", nil)
	if err := os.Mkdir("logs", 0o700); err != nil {
		t.Fatal(err)
	}
	resolve := func(_ context.Context, args []string) error {
		if address := map[string]string{"db": "e7.1", "logs": "e7.2", "web": "e7.3"}[args[0]]; address != "" {
			args[0] = address
		}
		return nil
	}
	for line, want := range map[string]string{
		"db image":  "./db for the file, or e7.1 for the volume",
		"image db":  "./db for the file, or e7.1 for the volume",
		"./db web":  "[./db e7.3] <nil>",
		"logs ./db": "[e7.2 ./db] <nil>",
	} {
		args := strings.Fields(line)
		err := resolveNamesAmongFiles(t.Context(), args, resolve)
		if got := fmt.Sprint(args, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
