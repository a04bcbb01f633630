package redact

import "testing"

func TestURLs(t *testing.T) {
	for text, want := range map[string]string{
		`Get "http://root:s3cr3t@a:2379/x": EOF`: `Get "http://root:xxxxx@a:2379/x": EOF`,
		"http://u:p/a@s#s@a,https://:pw@b":       "http://u:xxxxx@a,https://:xxxxx@b",
		"http://a:1,http://u:pw@b:2":             "http://a:1,http://u:xxxxx@b:2",
		"etcd://a:2379/me@home s3://b/k@x":       "etcd://a:2379/me@home s3://b/k@x",
		"http://a:1 by root@b, http://[::1]:2/@": "http://a:1 by root@b, http://[::1]:2/@",
	} {
		if got := URLs(text); got != want {
			t.Errorf("%s\ngot  %s\nwant %s", text, got, want)
		}
	}
}
