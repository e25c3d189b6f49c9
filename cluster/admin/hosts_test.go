package admin

import (
	"net/http"
	"strings"
	"testing"

	"clade/cluster/local/config"
)

func TestAHostsKeyIsNotShownWithoutAuthentication(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *config.Config) { c.Admin.TCP = freeAddr(t) })
	n.ready()
	const login = `"nvme":{"nqn":"nqn.web"}}`
	for _, q := range [][3]string{{"POST", "/v1/hosts", `{"name":"web",` + login},
		{"PUT", "/v1/hosts/web", "{" + login}} {
		if _, body := ask(t, n.overSocket(), q[0], "http://node"+q[1], q[2]); !strings.Contains(body, "DHHC-1") {
			t.Errorf("%s over the socket: %s", q[0], body)
		}
		code, body := ask(t, http.DefaultClient, q[0], "http://"+n.cfg.Admin.TCP+q[1], q[2],
			"Content-Type", "application/json")
		if code != http.StatusForbidden {
			t.Errorf("%s over admin.tcp: %d %s", q[0], code, body)
		}
	}
}
