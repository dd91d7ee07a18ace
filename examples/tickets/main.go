// Tickets is a web front for the deployed package office.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"time"

	"farm/examples/tickets/office"
	"farm/examples/tickets/provider"
	"farm/tasks"
)

var (
	show  = tasks.Method0[office.Order, office.Order]((*office.Order).Show, tasks.Task{})
	place = tasks.Method1[office.Order, []int, struct{}]((*office.Order).Place, tasks.Task{})
	pay   = tasks.Method1[office.Order, string, struct{}]((*office.Order).Pay, tasks.Task{})
)

// repeatTime is how long a repeated request gets its first answer.
const repeatTime = 24 * time.Hour

func main() {
	listen := flag.String("listen", "127.0.0.1:8080", "address of the web server")
	mock := flag.Bool("mock", false, "also serve a payment provider below /provider")
	flag.Parse()
	log.Fatal(serve(*listen, *mock))
}

func serve(listen string, mock bool) error {
	c, err := tasks.Connect(context.Background())
	if err != nil {
		return err
	}
	defer c.Close()
	web := routes(c)
	if mock {
		web.Handle("POST /provider/", http.StripPrefix("/provider", &provider.Mock{Delay: 200 * time.Millisecond, Loss: 0.1}))
	}
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	fmt.Printf("http://%s\n", l.Addr())
	server := &http.Server{Handler: web, ReadHeaderTimeout: 10 * time.Second}
	return server.Serve(l)
}

// routes turns each GET into a read, and each POST into one call.
// A real service must also authenticate its callers.
func routes(c *tasks.Client) *http.ServeMux {
	web := http.NewServeMux()
	web.HandleFunc("GET /orders/{name}", func(w http.ResponseWriter, r *http.Request) {
		result, err := show(order(r)).Read(r.Context(), c)
		reply(w, result, err)
	})
	web.HandleFunc("POST /orders/{name}/seats/{seats}", func(w http.ResponseWriter, r *http.Request) {
		var seats []int
		if json.Unmarshal([]byte("["+r.PathValue("seats")+"]"), &seats) != nil {
			http.Error(w, "the seats must be numbers such as 7,8", http.StatusBadRequest)
			return
		}
		answer(w, r, c, place(order(r), seats))
	})
	web.HandleFunc("POST /orders/{name}/pay/{card}", func(w http.ResponseWriter, r *http.Request) {
		answer(w, r, c, pay(order(r), r.PathValue("card")))
	})
	return web
}

// order returns the namespace of a request.
func order(r *http.Request) string { return "order-" + r.PathValue("name") }

// answer makes a call, and writes its result. A request with an Idempotency-Key takes effect once, however often it arrives.
func answer[Out any](w http.ResponseWriter, r *http.Request, c *tasks.Client, call tasks.MethodCall[Out]) {
	if key := r.Header.Get("Idempotency-Key"); key != "" {
		call = call.With(tasks.Task{ID: order(r) + ":" + key, Keep: repeatTime})
	}
	result, err := call.Call(r.Context(), c)
	reply(w, result, err)
}

// reply writes the outcome of a call or a read.
func reply(w http.ResponseWriter, result any, err error) {
	isBusy := errors.Is(err, tasks.ErrNoRoom) || errors.Is(err, tasks.ErrTimeout)
	failure, failed := errors.AsType[*tasks.TaskError](err)
	switch {
	case err == nil:
		_ = json.NewEncoder(w).Encode(result) // fails only if the caller has left
	case failed && failure.Kind == "error": // the method has returned it
		http.Error(w, failure.Message, http.StatusUnprocessableEntity)
	case errors.Is(err, tasks.ErrNotFound) && !errors.Is(err, tasks.ErrNoMethod): // a read has found no object
		http.Error(w, "there is no such order", http.StatusUnprocessableEntity)
	case errors.Is(err, tasks.ErrInvalid), errors.Is(err, tasks.ErrConflict):
		http.Error(w, err.Error(), http.StatusBadRequest)
	case isBusy, errors.Is(err, tasks.ErrUnavailable): // the call may have happened, so the caller repeats it with its key
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}
