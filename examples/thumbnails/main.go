// Command thumbnails makes thumbnails of pictures with a farm. It is both a worker with a
// handler and a client that calls this handler for each picture.
//
//	thumbnails generate DIR      write example pictures to DIR
//	thumbnails work              run a worker until it is stopped
//	thumbnails make DIR OUT      write a thumbnail of each picture in DIR to OUT
//
// It uses the same farm as the command farm. The worker and the
// client must have access to the same folders.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "thumbnails:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	switch {
	case len(args) == 2 && args[0] == "generate":
		return generate(args[1])
	case len(args) == 1 && args[0] == "work":
		return work(ctx)
	case len(args) == 3 && args[0] == "make":
		return makeAll(ctx, args[1], args[2])
	}
	return fmt.Errorf("usage: thumbnails generate DIR | work | make DIR OUT")
}
