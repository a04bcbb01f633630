package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"

	"twok/testing/lab"
	"twok/testing/lab/disk"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	os.Exit(run(ctx, os.Args[1:]))
}

// one are the tools of one path and one release.
var one = map[string]func(context.Context, io.Writer) (string, error){
	"staticcheck": lab.Staticcheck, "versitygw": lab.Versitygw, "s3rver": lab.S3rver,
	"actionlint": lab.Actionlint, "govulncheck": lab.Govulncheck,
	"azurite": lab.Azurite, "fake-gcs-server": lab.FakeGCSServer,
	"kube-apiserver": lab.KubeAPIServer, "kubeadm": lab.Kubeadm, "kubectl": lab.Kubectl, "coredns": lab.CoreDNS, "containerd": lab.Containerd,
	"lighttpd": lab.Lighttpd, "nginx": lab.Nginx, "prometheus": lab.Prometheus, "promtool": lab.Promtool,
}

func run(ctx context.Context, args []string) int {
	switch {
	case len(args) >= 1 && args[0] == "etcd":
		minors := args[1:]
		if len(minors) == 0 {
			minors = lab.Minors
		}
		for _, minor := range minors {
			b, err := lab.Etcd(ctx, minor, os.Stderr)
			if err != nil {
				fmt.Fprintln(os.Stderr, "error:", err)
				return 1
			}
			fmt.Println(b.Etcd)
		}
	case len(args) == 1 && one[args[0]] != nil:
		path, err := one[args[0]](ctx, os.Stderr)
		if err != nil {
			fmt.Fprintln(os.Stderr, "error:", err)
			return 1
		}
		fmt.Println(path)
	case len(args) == 1 && args[0] == "mkfs":
		if err := disk.Prepare(ctx, os.Stderr); err != nil {
			fmt.Fprintln(os.Stderr, "error:", err)
			return 1
		}
	default:
		fmt.Fprintln(os.Stderr, "usage: build etcd [3.5 3.6 3.7] | build staticcheck | build actionlint | build govulncheck | build versitygw | build s3rver | build azurite | build fake-gcs-server | build kube-apiserver | build kubeadm | build kubectl | build coredns | build containerd | build lighttpd | build nginx | build prometheus | build mkfs")
		return 2
	}
	return 0
}
