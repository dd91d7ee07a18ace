// Billing is a service that collects monthly subscriptions. farm holds its accounts, its schedule and its open invoices.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"farm/tasks"
)

func main() {
	listen := flag.String("listen", "127.0.0.1:8080", "address for subscriptions and webhooks")
	url := flag.String("gateway", "", "URL of the provider of payments and mail; without it, the service logs its requests")
	flag.Parse()
	if err := serve(*listen, httpGateway(*url)); err != nil {
		log.Fatal(err)
	}
}

func serve(listen string, g gateway) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	client, err := tasks.Options{TokenFile: "run.token"}.Connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	worker, err := tasks.Options{TokenFile: "work.token"}.Connect(ctx)
	if err != nil {
		return err
	}
	defer worker.Close()
	if _, err := client.Schedule(ctx, monthly); err != nil {
		return err
	}

	l, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	web := &http.Server{Handler: routes(client), ReadHeaderTimeout: 10 * time.Second}
	defer web.Close()
	go func() { log.Print(web.Serve(l)) }()
	fmt.Printf("http://%s\n", l.Addr())
	return worker.Serve(ctx, service{worker, g}.mux(), tasks.WorkerOptions{Slots: 8, Logger: slog.Default()})
}

// routes answers each request when the farm has stored it. A real service must also authenticate its callers.
func routes(c *tasks.Client) http.Handler {
	web := http.NewServeMux()
	web.HandleFunc("POST /customers/{customer}/{cents}", func(w http.ResponseWriter, r *http.Request) {
		cents, err := strconv.Atoi(r.PathValue("cents"))
		if err != nil || cents <= 0 {
			http.Error(w, "the price must be a positive number of cents", http.StatusBadRequest)
		} else if err := subscribe(r.Context(), c, r.PathValue("customer"), cents); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	web.HandleFunc("POST /paid/{customer}/{month}", func(w http.ResponseWriter, r *http.Request) {
		if _, err := confirm.Submit(r.Context(), c, Payment{r.PathValue("customer"), r.PathValue("month")}); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	return web
}
