package admin

import (
	"errors"
	"fmt"
	"mime"
	"net"
	"net/http"
	"os"
	"strings"
)

// errForeign explains all refusals of this file.
var errForeign = errors.New("this address refuses cross-site requests")

// foreign returns an error for a request that a browser sends on behalf of another site's page. The browser may reach this node where the site
// cannot, so such a request is refused whatever else it carries. own: pages are served at this address too, so
// requests of its own origin are accepted.
func foreign(req *http.Request, own bool, names []string) error {
	if origin := req.Header.Get("Origin"); origin != "" && !(own && sameOrigin(req, origin)) {
		return fmt.Errorf("%w: it has an Origin (%q)", errForeign, origin)
	}
	if site := req.Header.Get("Sec-Fetch-Site"); site != "" && site != "none" && !(own && site == "same-origin") {
		// A link on another site may open the page, whose own requests are then accepted.
		if !(own && req.Header.Get("Sec-Fetch-Mode") == "navigate" && req.Method == http.MethodGet) {
			return fmt.Errorf("%w: it comes from a page (Sec-Fetch-Site %q)", errForeign, site)
		}
	}
	if !browser(req) {
		return nil
	}
	if req.Method != http.MethodGet && req.Method != http.MethodHead {
		switch t, _, _ := mime.ParseMediaType(req.Header.Get("Content-Type")); t {
		case "application/x-www-form-urlencoded", "multipart/form-data", "text/plain":
			return fmt.Errorf("%w: its content type is a form's (%s); send application/json, and no Accept-Language", errForeign, t)
		}
	}
	return foreignHost(req, names)
}

// browser reports whether a browser may have sent a request. curl and scripts send JSON under the content type of a form, their default, and use any
// name of the node, so these alone refuse nothing.
//
// Each sign covers what others miss. Browsers add an Origin to what a page posts, but old ones only to some of it, and none to what it gets from its
// own site. That includes a site whose name has been pointed to this node (DNS rebinding). Sec-Fetch-Site goes to HTTPS and loopback addresses only.
// Accept-Language has been sent with everything for decades; a page can change or blank it, but not take it away. Browsers without a display may lack
// it, and name themselves Mozilla.
//
// Two programs look alike. Node.js sends an Accept-Language, and Sec-Fetch-Mode without Sec-Fetch-Site: browsers send both or neither, and a page can
// set neither. PowerShell calls itself Mozilla.
func browser(req *http.Request) bool {
	has := func(name string) bool { return len(req.Header.Values(name)) > 0 }
	switch {
	case has("Origin"), has("Sec-Fetch-Site"):
		return true
	case has("Accept-Language"):
		return !has("Sec-Fetch-Mode")
	}
	agent := req.UserAgent()
	return strings.HasPrefix(agent, "Mozilla/") && !strings.Contains(agent, "PowerShell/")
}

func sameOrigin(req *http.Request, origin string) bool {
	scheme := "http://"
	if req.TLS != nil {
		scheme = "https://"
	}
	return strings.EqualFold(origin, scheme+req.Host)
}

// foreignHost refuses host names that are not this node's: a site can point its own name to this node's address, and its page then counts as ours. IP
// addresses and names without a dot cannot belong to a site. Metrics are open under all names, and contain no secrets.
func foreignHost(req *http.Request, names []string) error {
	host := req.Host
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	host = strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
	public := req.URL.Path == pathMetrics || req.URL.Path == pathHealth || req.URL.Path == pathReady
	if !strings.Contains(host, ".") || net.ParseIP(host) != nil || public {
		return nil
	}
	first, domain, _ := strings.Cut(host, ".")
	for _, n := range names {
		if n = strings.ToLower(n); n == host || n == first ||
			(n == "*."+domain && req.TLS != nil) { // the browser has seen the certificate that says so
			return nil
		}
	}
	return fmt.Errorf("%w: %q is not a name of this node; use its address", errForeign, host)
}

// names returns this node's names: its machine's, its own, the hosts in its configured addresses, and those that its certificate names.
func (s *Server) names() []string {
	c := &s.opt.Config
	out := []string{c.Node}
	if host, err := os.Hostname(); err == nil {
		out = append(out, host)
	}
	for _, at := range []string{c.Advertise, c.Listen, c.Admin.TCP, c.Admin.HTTPS, c.Admin.Metrics} {
		if host, _, err := net.SplitHostPort(at); err == nil && host != "" {
			out = append(out, host)
		}
	}
	return append(out, s.cert.Load().hosts()...)
}
