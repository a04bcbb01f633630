package api

import (
	"reflect"
	"strings"
	"testing"
)

func TestParseLinks(t *testing.T) {
	got, err := parseLinks(strings.NewReader(`# HELP etcd_network_active_peers The current number.
etcd_network_active_peers{Local="a",Remote="b"} 1
etcd_network_active_peers{Local="a",Remote="c"} 0
etcd_network_disconnected_peers_total{Local="a",Remote="c"} 4
etcd_network_snapshot_send_inflights_total{To="b"} 1
etcd_network_snapshot_send_inflights_total{To="c"} 0
`))
	if want := (Links{[]uint64{0xb}, []uint64{0xb}}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	if _, err := parseLinks(strings.NewReader("go_goroutines 7\n")); err == nil {
		t.Error("other metrics pass for a member without links")
	}
}
