package admin

import (
	"crypto/hmac"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"path/filepath"
	"syscall"

	"clade/cluster/local/datadir"
)

// page holds what a browser loads. It asks for nothing from elsewhere. uplot/ is the chart library uPlot as its authors publish it, with its licence.
//
//go:embed page/*.js page/*.html page/*.css page/*.svg page/uplot
var page embed.FS

// The page's default address is the first of these loopback ports that is free: several nodes may run on one machine.
const (
	pagePort  = 8770
	pagePorts = 30
	pageNone  = "none"
)

// pagePolicy lets the browser load and ask what comes from this node, and nothing else; text can never become markup or code.
const pagePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; " +
	"frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// pageFiles serves the page.
func pageFiles() http.Handler {
	sub, err := fs.Sub(page, "page")
	if err != nil {
		panic(err) // it is in the binary
	}
	files := http.FileServerFS(sub)
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Method != http.MethodGet && req.Method != http.MethodHead {
			refuse(w, http.StatusNotFound, fmt.Errorf("there is no %s %s", req.Method, req.URL.Path))
			return
		}
		h := w.Header()
		h.Set("Content-Security-Policy", pagePolicy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-cache") // a newer release of the node has a newer page
		files.ServeHTTP(w, req)
	})
}

// listenPage opens the page's address. By default a page is a gift: where no port is free the node goes on without.
func (s *Server) listenPage() (net.Listener, error) {
	switch at := s.opt.Config.Admin.Page; {
	case s.opt.Page != nil:
		return s.opt.Page, nil
	case at == pageNone:
		return nil, nil
	case at != "":
		if err := checkPage(&s.opt.Config.Admin); err != nil {
			return nil, err
		}
		return listenAt(settingPage, at)
	}
	// Open tabs and bookmarks have the previous port, whichever node of the machine starts first.
	file, previous := filepath.Join(s.opt.Dir, datadir.PageFile), 0
	if datadir.ReadJSON(file, &previous) == nil && previous != 0 {
		if l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", previous)); err == nil {
			return l, nil
		}
	}
	l, err := FreePage()
	if err != nil {
		s.log.Info("the web UI is turned off: set an address in admin.page in config.toml", "err", err)
		return nil, nil
	}
	_ = datadir.WriteJSON(file, l.Addr().(*net.TCPAddr).Port) // otherwise the next start chooses again
	return l, nil
}

const pathPageProof = "/v1/proof/page"

// pageProof answers the web UI before it sends its token over plain HTTP, because any program may
// have taken the port since the node stopped. The proof covers the address at which the node
// listens, so such a program cannot relay the request to the node's new port.
func (s *Server) pageProof(w http.ResponseWriter, req *http.Request) {
	t := s.tokenToProve(w, req, true)
	if t == nil {
		return
	}
	address := fmt.Sprint(req.Context().Value(http.LocalAddrContextKey))
	mac := hmac.New(sha256.New, t.Hash)
	fmt.Fprintf(mac, "clade web UI %s %s", address, req.URL.Query().Get("nonce"))
	answer(w, http.StatusOK, map[string]string{"address": address, "proof": hex.EncodeToString(mac.Sum(nil))})
}

// FreePage listens on the page's default address.
func FreePage() (net.Listener, error) {
	for port := pagePort; ; port++ {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err == nil {
			return l, nil
		}
		if !errors.Is(err, syscall.EADDRINUSE) || port == pagePort+pagePorts {
			return nil, err
		}
	}
}
