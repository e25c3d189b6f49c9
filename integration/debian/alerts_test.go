package debian

import (
	"os"
	"testing"

	"clade/integration/need"
)

// alertReceivers starts a mail server and a web server on the machine's loopback interface. The
// mail server's certificate is found through the system's store, as that of a public server is.
const alertReceivers = `ip link set lo up; cd /
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
		-addext subjectAltName=DNS:localhost -keyout mail.key -out /etc/ssl/certs/mail.pem 2>/dev/null
	echo '127.0.0.1 localhost' >/etc/hosts
	sleep 600 2>&- | /usr/bin/python3 smtp_server.py 2587 starttls /etc/ssl/certs/mail.pem mail.key \
		maildir >smtp.log 2>&1 &
	echo 'events {} http { server { listen 127.0.0.1:8099; access_log /hook.log; return 200; } }' >hook.conf
	nginx -c /hook.conf -e /nginx.log -g 'pid /nginx.pid; user root;' >/dev/null 2>&1
	for i in $(seq 600); do grep -q ready smtp.log && exit; sleep 0.1; done; cat smtp.log; exit 1`

func TestAlertsLeaveThePackagedUnit(t *testing.T) {
	need.Namespaces(t)
	need.Program(t, "aiosmtpd", "python3-aiosmtpd")
	need.Program(t, "nginx", "nginx-light")
	need.Program(t, "openssl", "openssl")
	server, err := os.ReadFile("../../cluster/daemon/notify/testdata/smtp_server.py")
	must(t, err)
	m := newSite(t).bootWithUnit()
	m.run("cat >/smtp_server.py <<'END'\n" + string(server) + "END")
	m.run(alertReceivers)
	m.run(`clade init --node n1 --advertise 192.168.7.2:7770 --san none --disk /dev/loop[0-9]*
		systemctl start clade || { cat /unit.log; exit 1; }
		` + untilHealthy)
	m.run(`echo 's3cret pw' | clade alert set --webhook http://localhost:8099/hook --mail-to ops@example.org \
			--smtp localhost:2587 --smtp-user clade --smtp-password-file -
		clade alert test
		grep -q 'Subject: Clade.*test' /maildir/new/*
		for i in $(seq 100); do grep -q 'POST /hook' /hook.log && exit; sleep 0.1; done; exit 1`)
}
