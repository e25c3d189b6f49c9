package main

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"clade/integration/need"
)

func TestANodeInstallsMountedCredentials(t *testing.T) {
	t.Parallel()
	s, peer, api := scriptedSite(t), freeAddress(t), freeAddress(t)
	first, second := strings.Repeat("1", 32), strings.Repeat("2", 32)
	mount := func(name, value string) { s.check(os.WriteFile(s.work+"/"+name, []byte(value), 0o600)) }
	answers := func(token, want string) {
		s.until(want, func() string {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+api+"/readyz", nil)
			req.Header.Set("Authorization", "Bearer "+token)
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				return err.Error()
			}
			defer resp.Body.Close()
			return resp.Status
		})
	}
	join := fmt.Sprintf("join --peers %s --node n1 --san none --nvme none --admin-page %s "+
		"--secret-file %s/secret --admin-token-file %[3]s/token", peer, api, s.work)
	mount("token", first[1:])
	s.fails("n1", join, "needs --peers and --serve", "[exit 2]")
	s.fails("n1", join+" --serve --dry-run", "at least 32", "[exit 2]")
	mount("token", first)
	node := startServing(t, need.Clade(t), strings.Fields(join+" --serve --dir "+s.work+"/n1")...)
	answers(first, "200 OK")

	mount("secret", strings.Repeat("y", 32))
	mount("token", second)
	s.await("n1", "token list", "mounted-previous")
	s.await("n2", "join "+peer+" --secret-file $WORK/secret --witness --dry-run --advertise "+freeAddress(t), "joins")
	answers(first, "200 OK")
	answers(second, "200 OK")
	answers(first, "401 Unauthorized")

	mount("token", first)
	s.until("never installed again", node.out.String)
	answers(first, "401 Unauthorized")
}
