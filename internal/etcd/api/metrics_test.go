package api

import (
	"strings"
	"testing"
)

func TestParseKeys(t *testing.T) {
	keys, err := parseKeys(strings.NewReader("# TYPE etcd_debugging_mvcc_keys_total gauge\netcd_debugging_mvcc_keys_total 1.2e+06\n"))
	if keys != 1_200_000 || err != nil {
		t.Errorf("%d keys, %v", keys, err)
	}
	if _, err := parseKeys(strings.NewReader("go_goroutines 7\n")); err == nil {
		t.Error("other metrics pass for an empty database")
	}
}
