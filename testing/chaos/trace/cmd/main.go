package main

import (
	"flag"
	"fmt"
	"os"

	"twok/testing/chaos/trace"
)

func main() {
	flag.Bool("users", false, "has no effect")
	flag.Bool("disks", false, "has no effect")
	flag.String("edits", "", "has no effect")
	flag.Parse()
	if flag.NArg() != 2 {
		fmt.Fprintln(os.Stderr, "usage: cmd TRACE-OF-A TRACE-OF-B")
		os.Exit(2)
	}
	ls, err := trace.Read(flag.Arg(0), flag.Arg(1))
	if err == nil {
		err = trace.Replay(ls)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Printf("%d lines: the agents did what the core decides\n", len(ls))
}
