package config

import (
	"regexp"
	"strings"
	"testing"
)

func TestNoErrorSpeaksOfGoTypes(t *testing.T) {
	jargon := regexp.MustCompile(`config\.[A-Z]|struct|int64|toml: |wrong type`)
	forms := []string{"K = 1", "K = -1", "K = 1.5", "K = true", `K = "1"`, "K = [1]", "K = {a = 1}", "K = 2020-01-01",
		"K.a = 1", "[K]", "[[K]]"}
	new(Config).eachKey(func(key string, _ any) {
		table, _, _ := strings.Cut(key, ".")
		for _, name := range []string{key, table} {
			for _, form := range forms {
				text := strings.Replace(form, "K", name, 1)
				if _, err := parse([]byte(text)); err != nil && jargon.MatchString(err.Error()) {
					t.Errorf("%s%v", text, err)
				}
			}
		}
	})
	for text, want := range map[string]string{
		"[nvme]\ndiscovery_port = '1'": "line 2: nvme.discovery_port: write a whole number",
		"nvme = ['10.0.0.1']":          "write [nvme] on a line",
	} {
		if _, err := parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
