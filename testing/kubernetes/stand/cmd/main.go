package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"

	"twok/testing/kubernetes/stand"
	"twok/testing/lab/network"
)

func main() {
	status, err := run(context.Background())
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		status = 1
	}
	os.Exit(status)
}

func run(ctx context.Context) (int, error) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	if network.Outside() {
		if err := stand.Tools(ctx, os.Stderr); err != nil {
			return 1, err
		}
	}
	if inside, status, err := network.Enter(); !inside {
		return status, err
	}
	s, err := stand.New(ctx, os.Stderr)
	if err != nil {
		return 1, err
	}
	defer s.Close()
	argv := os.Args[1:]
	if len(argv) == 0 {
		argv = []string{cmp.Or(os.Getenv("SHELL"), "sh")}
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), s.Env...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	err = cmd.Run()
	return cmd.ProcessState.ExitCode(), err
}
