// Accounts is a web front for the deployed package bank. It has no state, and needs neither the compiler nor the source.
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
	"strconv"
	"time"

	"farm/examples/accounts/bank"
	"farm/tasks"
)

// The compiler checks the names, arguments and results of these calls.
var (
	show         = tasks.Method0[bank.Account, bank.Statement]((*bank.Account).Show, tasks.Task{})
	deposit      = tasks.Method1[bank.Account, int, int]((*bank.Account).Deposit, tasks.Task{})
	pay          = tasks.Method2[bank.Account, string, int, struct{}]((*bank.Account).Pay, tasks.Task{})
	closeAccount = tasks.Method1[bank.Account, string, struct{}]((*bank.Account).Close, tasks.Task{})
)

// repeatTime is how long a repeated request gets its first answer.
const repeatTime = 2 * bank.Month

func main() {
	listen := flag.String("listen", "127.0.0.1:8080", "address of the web server")
	flag.Parse()
	log.Fatal(serve(*listen))
}

func serve(listen string) error {
	c, err := tasks.Connect(context.Background())
	if err != nil {
		return err
	}
	defer c.Close()
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	fmt.Printf("http://%s\n", l.Addr())
	web := &http.Server{Handler: routes(c), ReadHeaderTimeout: 10 * time.Second}
	return web.Serve(l)
}

// routes turns each GET into a read, and each POST into one call.
// A real service must also authenticate its callers.
func routes(c *tasks.Client) http.Handler {
	web := http.NewServeMux()
	web.HandleFunc("GET /{name}", func(w http.ResponseWriter, r *http.Request) {
		result, err := show(account(r, "name")).Read(r.Context(), c)
		reply(w, result, err)
	})
	web.HandleFunc("POST /{name}/deposit/{cents}", func(w http.ResponseWriter, r *http.Request) {
		answer(w, r, c, deposit(account(r, "name"), cents(r)))
	})
	web.HandleFunc("POST /{name}/pay/{to}/{cents}", func(w http.ResponseWriter, r *http.Request) {
		answer(w, r, c, pay(account(r, "name"), account(r, "to"), cents(r)))
	})
	web.HandleFunc("POST /{name}/close/{heir}", func(w http.ResponseWriter, r *http.Request) {
		answer(w, r, c, closeAccount(account(r, "name"), account(r, "heir")))
	})
	return web
}

// account returns the namespace for a part of the path.
func account(r *http.Request, part string) string { return "acct-" + r.PathValue(part) }

// cents returns the amount in the path. For other text it returns 0, which the methods refuse.
func cents(r *http.Request) int {
	n, err := strconv.ParseInt(r.PathValue("cents"), 10, 32)
	if err != nil {
		return 0
	}
	return int(n)
}

// answer makes a call, and writes its result. A request with an Idempotency-Key takes effect once, however often it arrives.
func answer[Out any](w http.ResponseWriter, r *http.Request, c *tasks.Client, call tasks.MethodCall[Out]) {
	if key := r.Header.Get("Idempotency-Key"); key != "" {
		call = call.With(tasks.Task{ID: account(r, "name") + ":" + key, Keep: repeatTime})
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
		http.Error(w, "there is no such account", http.StatusUnprocessableEntity)
	case errors.Is(err, tasks.ErrInvalid), errors.Is(err, tasks.ErrConflict):
		http.Error(w, err.Error(), http.StatusBadRequest)
	case isBusy, errors.Is(err, tasks.ErrUnavailable): // the call may have happened, so the caller repeats it with its key
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}
