package notify

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"text/template"
)

// teamsCard is what the webhook template of Teams Workflows iterates over.
const teamsCard = `{"type":"message","text":%[1]s,"attachments":[{` +
	`"contentType":"application/vnd.microsoft.card.adaptive","content":{"type":"AdaptiveCard",` +
	`"version":"1.2","body":[{"type":"TextBlock","wrap":true,"text":%[1]s}]}}]}`

// templateMark is the line of a URL's file after which the body's template stands.
const templateMark = "---"

// parseTemplate tries it for each event, on a text with a quote, which JSON has to escape.
func parseTemplate(text string) (*template.Template, error) {
	toJSON := func(value any) (string, error) {
		data, err := json.Marshal(value)
		return string(data), err
	}
	t, err := template.New("body").Funcs(template.FuncMap{"json": toJSON}).Parse(text)
	for event := range severities {
		var sample []byte
		if err == nil {
			sample, err = endpoint{template: t}.body(Message{Text: `a "sample"`, Event: event})
		}
		switch {
		case err != nil: // its text may quote a key from the template
			return nil, errors.New("the template after " + templateMark + " is invalid" +
				strings.Replace(templateLine.FindString(err.Error()), "body:", " in its line ", 1) +
				": check its braces, and its fields such as .Text, in " + Page + "#chat-services")
		case len(sample) == 0:
			return nil, errors.New("the template's output is empty for some events")
		case sample[0] == '{' && !json.Valid(sample):
			return nil, errors.New("the template does not give valid JSON: write {{json .Text}}, " +
				"without quotes around it")
		}
	}
	return t, nil
}

var errTemplate = errors.New("the template fails for this message")

var templateLine = regexp.MustCompile(`body:\d+`)

// body gives a hosted chat service only the fields that it defines. Google Chat rejects all others,
// and Discord reads text only at its Slack-compatible URL. Any other service gets a template.
func (e endpoint) body(m Message) ([]byte, error) {
	m.Severity = m.Event.Severity()
	if e.template != nil {
		for _, name := range []*string{&m.Host, &m.Member, &m.Node} {
			*name = noMarkup.Replace(*name)
		}
		var body bytes.Buffer
		err := e.template.Execute(&body, m)
		return bytes.TrimSpace(body.Bytes()), err
	}
	u := e.url
	isAt := func(domains ...string) bool {
		return slices.ContainsFunc(domains, func(domain string) bool {
			return strings.HasSuffix("."+strings.ToLower(u.Hostname()), "."+domain)
		})
	}
	isDiscord := isAt("discord.com", "discordapp.com")
	switch {
	case isDiscord && !strings.HasSuffix(u.Path, "/slack"):
		return json.Marshal(map[string]string{"content": m.Text})
	case isDiscord, isAt("hooks.slack.com", "chat.googleapis.com"):
		return json.Marshal(map[string]string{"text": m.Text})
	case isAt("logic.azure.com", "powerplatform.com"):
		text, err := json.Marshal(m.Text)
		return fmt.Appendf(nil, teamsCard, text), err
	}
	return json.Marshal(m)
}
