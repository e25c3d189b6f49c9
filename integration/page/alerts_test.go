package page

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func (c *console) alerts(t *testing.T) {
	var received atomic.Int32
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { received.Add(1) }))
	defer receiver.Close()
	c.visit(t, "alerts")
	c.begin(t, "#alert-targets", "Set webhook", "url", receiver.URL+"/s3cret")
	c.finish(t)
	c.shows(t, "[data-key=webhook] td:nth-child(2)", receiver.URL+"/...")
	c.begin(t, "#alert-targets", "Test")
	if c.finish(t); received.Load() == 0 {
		t.Error("no test message has arrived")
	}
	picture(t, c.browser, "real-alerts")
	c.begin(t, "[data-key=webhook]", "Remove")
	c.finish(t)
	c.counts(t, "[data-key=webhook]", 0)
}
