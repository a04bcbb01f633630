package notify

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strings"
	"text/template"
	"time"
	"unicode"

	"golang.org/x/sync/singleflight"

	"twok/internal/daemon/setting"
	"twok/internal/textfile"
)

// The settings that name a file with a URL.
const (
	URLFlag       = "notify-url-file"
	HeartbeatFlag = "heartbeat-url-file"
)

// Page explains the settings.
const Page = "docs/tasks/notifications.md"

// mayBeURL matches a text that begins with a host, or that has a query.
var mayBeURL = regexp.MustCompile(`^[^/]*([\w\]]:|\w\.\w|@|localhost)[^/]*/|^[^/].*\?`)

// looksLikeURL also finds one without its scheme.
func looksLikeURL(text string) bool {
	if !mayBeURL.MatchString(text) {
		return strings.Contains(text, "://")
	}
	_, err := os.Lstat(text)
	return err != nil
}

// endpoint is the content of a URL's file.
type endpoint struct {
	url      *url.URL
	template *template.Template // of the body; nil: the URL chooses it
	text     string             // of the template
}

// FileSetting declares such a setting. It refuses a URL, which errors would repeat as a path.
func FileSetting(p *string, name, usage string) *setting.Setting {
	parse := func(text string) (string, error) {
		if looksLikeURL(text) {
			return "", errors.New("the URL is a secret: put it in a file, and pass that file's full path")
		}
		return text, nil
	}
	return setting.ParsedText(p, name, usage, parse, strings.Clone).Default("none").Once("one file")
}

// CheckContent says why a file with these bytes has no usable URL.
func CheckContent(data []byte) error {
	_, err := parseURL(data)
	return err
}

// CheckFile says why a file has no usable URL. It sends nothing, and gives up on a file that hangs.
func CheckFile(file string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, err := awaitURL(ctx, file)
	return err
}

// reads makes a file that hangs hold one thread, however often a call is retried.
var reads singleflight.Group

// awaitURL is readURL with a time limit.
func awaitURL(ctx context.Context, file string) (endpoint, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	select {
	case read := <-reads.DoChan(file, func() (any, error) { return readURL(file) }):
		return read.Val.(endpoint), read.Err
	case <-ctx.Done():
		return endpoint{}, fmt.Errorf("read %s: %w", file, ctx.Err())
	}
}

func readURL(file string) (endpoint, error) {
	data, err := textfile.ReadBytes(file)
	if err != nil {
		return endpoint{}, err
	}
	u, err := parseURL(data)
	if err != nil {
		return endpoint{}, fmt.Errorf("%s: %w", file, err)
	}
	return u, nil
}

func parseURL(data []byte) (endpoint, error) {
	parts := markLine.Split(textfile.Decode(data), 2)
	lines := textfile.Entries(parts[0])
	if len(lines) != 1 {
		return endpoint{}, fmt.Errorf("it must contain one line with a URL, apart from comments "+
			"(#) and a template after ---, but contains %d", len(lines))
	}
	isInvisible := func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) }
	text := setting.Unquote(strings.TrimFunc(lines[0], isInvisible))
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http" ||
		strings.ContainsFunc(text, isInvisible) {
		return endpoint{}, errors.New("it must contain a URL that begins with https:// or http://, " +
			"and has no spaces")
	}
	e := endpoint{url: u}
	if len(parts) > 1 {
		e.text = parts[1]
		e.template, err = parseTemplate(e.text)
	}
	return e, err
}

var markLine = regexp.MustCompile(`(?m)^[ \t]*` + templateMark + `[ \t]*\r?$\n?`)
