package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"twok/internal/kube"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	switch len(os.Args) {
	case 1:
		<-ctx.Done()
	case 3:
		if err := write(ctx, os.Args[1], os.Args[2]); err != nil {
			log.Fatal(err)
		}
	default: // kubeadm upgrade runs `pause -v`
	}
}

func write(ctx context.Context, node, file string) error {
	acks, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer acks.Close()
	api := &kube.Client{} // it opens a new connection after each error
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		name := fmt.Sprint(node, "-", time.Now().UnixNano())
		request, cancel := context.WithTimeout(ctx, time.Second)
		_, err := api.Do(request, http.MethodPost, "/api/v1/namespaces/probe/configmaps",
			fmt.Appendf(nil, `{"metadata": {"name": %q}}`, name))
		cancel()
		if err != nil {
			log.Print(err)
			continue
		}
		if _, err := fmt.Fprintln(acks, name, time.Now().UnixNano()); err != nil {
			return err
		}
	}
	return nil
}
