package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"twok/testing/lab"
)

// breaks are the released facts that were changed on purpose, each with words of its upgrade step in
// the changelog.
var breaks = []struct{ facts, step string }{
	{`^default .* --on-loss `, "`--on-loss serve`"},
	{`^default twok (demo|pair init|pair join|service install agent) --takeover `, "`--takeover restart --claim-after 5s`"},
	{`^(env|flag-env twok arbiter serve) TWOK_(LISTEN|DIR|CERT|KEY|CLIENT_CA|USERS_FILE|TOKENS_FILE|JSON)$`, "`TWOK_SERVE_`"},
	{`^json twok lost-writes .*\.(value|value_text|cut)$`, "`--show-values`"},
	{`^twok/arbiter/arbitertest: (\(\*Client\)\.SetReachable|FreePort|Tool|Web\w+|Start(Lighttpd|Nginx)): removed`, "deprecated names"},
	{`^twok/(arbiter|rejoin): .*(EntryOf|NudgeKey|Minor|Mute|TellRaft)\b.*: removed`, "deprecated names"},
	{`^make ((test|bench|demo|mutants|lint|proof|gate|build)-.*|matrix)$`, "`make help`"},
}

// requireAnnounced fails for each fact that is gone without an upgrade step.
func requireAnnounced(t *testing.T, gone []string) {
	t.Helper()
	changelog := string(must(os.ReadFile(filepath.Join(must(lab.Root())(t), "CHANGELOG.md")))(t))
	news, _, _ := strings.Cut(changelog, "\n## 0.5.0\n")
	for _, fact := range gone {
		announced := false
		for _, b := range breaks {
			announced = announced || regexp.MustCompile(b.facts).MatchString(fact) && strings.Contains(news, b.step)
		}
		if !announced {
			t.Errorf("released, and gone or changed without an upgrade step: %s", fact)
		}
	}
}
