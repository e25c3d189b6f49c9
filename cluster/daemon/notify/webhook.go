package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"strings"

	"clade/cluster/core/alerts"
)

// webClient follows no redirects: these turn a POST into a GET, which drops the alert silently.
// Go takes a proxy from HTTPS_PROXY, and private CAs from the system's store or SSL_CERT_FILE.
var webClient = &http.Client{
	Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// webhookBody suits several receivers at once. Slack and its imitators show Text. ntfy is told by
// headers to show Message. The other keys are for programs.
type webhookBody struct {
	Text    string        `json:"text"`
	Message string        `json:"message"`
	Event   alerts.Event  `json:"event"`
	Change  alerts.Change `json:"change,omitempty"`
	Key     string        `json:"key"`
	Cluster string        `json:"cluster"`
	Urgent  bool          `json:"urgent"`
}

// slackEscaper keeps a name such as <!channel> from becoming a mention or a link.
var slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// ntfy expands templates in the title too.
var templateEscaper = strings.NewReplacer("{", "(", "}", ")")

func postWebhook(ctx context.Context, address string, x *alerts.Message) error {
	var raw bytes.Buffer
	encoder := json.NewEncoder(&raw)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(webhookBody{Text: slackEscaper.Replace(title(x) + ": " + body(x)), Message: body(x),
		Event: x.Event, Change: x.Change, Key: x.Key, Cluster: x.Cluster, Urgent: x.Urgent}); err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, &raw)
	if err != nil {
		return errors.New("the URL is not valid")
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-Template", "yes")
	req.Header.Set("X-Message", "{{.message}}")
	req.Header.Set("X-Title", mime.BEncoding.Encode("utf-8", templateEscaper.Replace(title(x))))
	if x.Urgent && x.Event != alerts.End {
		req.Header.Set("X-Priority", "high")
	}
	return call(req)
}

func callHeartbeat(ctx context.Context, address string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return errors.New("the URL is not valid")
	}
	return call(req)
}

// call returns an error that has neither the URL nor the receiver's own words, which may repeat it.
func call(req *http.Request) error {
	req.Header.Set("User-Agent", "clade")
	resp, err := webClient.Do(req)
	if withURL := new(url.Error); errors.As(err, &withURL) {
		return withURL.Err
	} else if err != nil {
		return err
	}
	_ = resp.Body.Close() // only the status matters
	status := fmt.Sprintf("HTTP %d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
	switch resp.StatusCode / 100 {
	case 2:
		return nil
	case 3:
		return fmt.Errorf("the receiver redirects with %s: set the final URL", status)
	}
	return fmt.Errorf("the receiver answers with %s", status)
}

// urlSecrets returns the parts of a URL that may hold a token, the longest first.
func urlSecrets(address string) []string {
	u, err := url.Parse(address)
	if err != nil {
		return []string{address}
	}
	password, _ := u.User.Password()
	return []string{address, u.EscapedPath(), u.RawQuery, password}
}
