// Package proxyurl parses the proxy setting of a backup repository. The public client depends on
// it, so it imports only the standard library.
package proxyurl

import (
	"errors"
	"net/url"
	"slices"
	"strings"
)

// Parse parses the setting of an HTTP proxy. It returns nil for "none". Its error does not
// quote the text, which may contain a password.
func Parse(text string) (proxy *url.URL, err error) {
	if text == "none" {
		return nil, nil
	}
	proxy, err = url.Parse(text)
	if err != nil || proxy.Hostname() == "" || strings.Trim(proxy.Path, "/")+proxy.RawQuery+proxy.Fragment != "" ||
		!slices.Contains([]string{"http", "https", "socks5"}, proxy.Scheme) {
		return nil, errors.New("a proxy is a URL such as http://proxy.example.com:3128, or none")
	}
	return proxy, nil
}
