package config

import (
	"errors"
	"net/url"
	"slices"
	"strings"
)

// ParseProxy parses the setting of an HTTP proxy. It returns nil for "none". Its error does not
// quote the text, which may contain a password.
func ParseProxy(text string) (proxy *url.URL, err error) {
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
