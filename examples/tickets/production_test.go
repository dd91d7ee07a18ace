package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"farm/examples/internal/site"
	"farm/examples/tickets/office"
	"farm/examples/tickets/provider"
	"farm/internal/testutil/tier"
)

// prices has the price of each version, which shows the code that has reserved a seat. The last version is a rollback.
var prices = []int{office.Price, 3000, 3500, 3000}

// firstContested is the first seat for which the traffic competes.
const firstContested = 10

// sale is the service with its provider and its customers. The orders have numbers as names.
type sale struct {
	*site.Site
	t           *testing.T
	source      string // folder of the deployed package
	provider    *provider.Mock
	providerURL string
	orders      atomic.Int64
	// begun and returned count the deployments, so the farm runs one of prices[returned-1 : begun].
	begun, returned atomic.Int64
}

func TestSmallSale(t *testing.T) {
	tier.Gate(t)
	tier.Sample(t)
	site.WithClock(t, func() { runSale(t, 2, 20, 3) })
}

func TestLargeSale(t *testing.T) {
	tier.Nightly(t)
	site.WithClock(t, func() { runSale(t, len(prices), 1000, 32) })
}

func runSale(t *testing.T, versions int, ordersPerRound int64, atOnce int) {
	mock := &provider.Mock{Delay: 200 * time.Millisecond, Loss: 0.1}
	server := httptest.NewServer(mock)
	t.Cleanup(server.Close)
	options := site.Options{AtOnce: atOnce, DeployPage: "README.md", WorkerArgs: []string{"--grant", "network"}}
	s := &sale{Site: site.Start(t, options), t: t, source: t.TempDir(), provider: mock, providerURL: server.URL}
	s.Must(os.CopyFS(s.source, os.DirFS("office")))
	s.deploy(1)
	s.CheckRefused("Order.Expire", "web", "call", "order-1", "Expire")
	s.CheckRefused("seat-1", "web", "call", "seat-1", "Release", "order-1")

	// These orders make sure that a sale, a refusal, a refund and an expiry occur, whatever the traffic does.
	s.Must(s.Await("a sale", func() bool {
		name, err := s.buy("1,2", "visa")
		s.Must(err)
		o, err := s.awaitOrder(name, office.State.Ended)
		s.Must(err)
		return o.State == office.Sold
	}))
	for _, c := range []struct{ seats, card string }{{"2,3", "visa"}, {"4", provider.SilentCard}, {"5", ""}} {
		_, err := s.buy(c.seats, c.card)
		s.Must(err)
	}
	for version := 2; version <= versions; version++ {
		s.runRound(version, ordersPerRound)
	}
	s.awaitQuiet()
	s.audit()
}

// runRound deploys a version and lets the open orders expire, under traffic and while processes die.
func (s *sale) runRound(version int, orders int64) {
	goal := s.orders.Load() + orders
	stop := s.StartTraffic(uint64(version), s.visit)
	defer stop()
	expire := func() { s.Advance(office.HoldTime) }
	for _, event := range []func(){s.KillFront, func() { s.deploy(version) }, s.KillWorker, expire, s.KillLeader} {
		s.AwaitTraffic()
		event()
	}
	s.AwaitTraffic()
	for s.orders.Load() < goal {
		s.AwaitTraffic()
	}
}

// deploy switches to a version, with the token from the README.
func (s *sale) deploy(version int) {
	s.begun.Add(1)
	defer s.returned.Add(1)
	if version == len(prices) {
		s.Run("deploy", "deployment", "rollback", "order-*")
		s.Run("admin", "token", "remove", "deployer") // requests, replies and timers must outlive this token
		return
	}
	source, err := os.ReadFile("office/seat.go")
	s.Must(err)
	edited := strings.Replace(string(source), fmt.Sprint("Price = ", office.Price), fmt.Sprint("Price = ", prices[version-1]), 1)
	s.Must(os.WriteFile(filepath.Join(s.source, "seat.go"), []byte(edited), 0o600))
	s.Run("deploy", "deploy", "--ns", "order-*=Order", "--ns", "seat-*=Seat", "--ns", "pay-*=Payment",
		"--slots", "50", "--use", "network", "--arg", "provider="+s.providerURL, s.source)
}

// visit orders two seats that the neighbouring orders may want too.
func (s *sale) visit(random *rand.Rand) error {
	cards := []string{"visa", "visa", "visa", provider.EmptyCard, provider.SilentCard, ""}
	seat := firstContested + 2*s.orders.Load() + random.Int64N(10)
	_, err := s.buy(fmt.Sprint(seat, ",", seat+1), cards[random.IntN(len(cards))])
	return err
}

// buy places an order, and begins its payment if it gets the seats. A customer without a card leaves instead.
func (s *sale) buy(seats, card string) (name string, err error) {
	name = fmt.Sprint(s.orders.Add(1))
	oldest := s.returned.Load()
	if err := s.post(name, "seats", seats); err != nil {
		return name, err
	}
	o, err := s.awaitOrder(name, func(state office.State) bool { return state != office.Reserving })
	for _, ticket := range o.Tickets {
		if !slices.Contains(prices[oldest-1:s.begun.Load()], ticket.Cents) {
			return name, fmt.Errorf("order %s has the price %d after the deployment of version %d", name, ticket.Cents, oldest)
		}
	}
	if err != nil || o.State != office.Held || card == "" {
		return name, err
	}
	return name, s.post(name, "pay", card)
}

// post changes an order. The clock can jump at any time, so the order may have expired.
func (s *sale) post(name, verb, argument string) error {
	status, body, err := s.Request(http.MethodPost, "/orders/"+name+"/"+verb+"/"+argument, verb)
	if err != nil || status == http.StatusOK || body == "the order is expired" {
		return err
	}
	return fmt.Errorf("order %s, %s: status %d, %s", name, verb, status, body)
}

func (s *sale) show(name string) (o office.Order, err error) {
	status, body, err := s.Request(http.MethodGet, "/orders/"+name, "")
	if err == nil && json.Unmarshal([]byte(body), &o) != nil {
		err = fmt.Errorf("order %s: status %d, %s", name, status, body)
	}
	return o, err
}

func (s *sale) awaitOrder(name string, reached func(office.State) bool) (o office.Order, err error) {
	err = s.Await("the next state of order "+name, func() bool {
		var err error
		if o, err = s.show(name); err != nil {
			s.End(err)
		}
		return err == nil && reached(o.State)
	})
	return o, err
}

// awaitQuiet lets the last orders expire, and waits until no message or timer is left.
func (s *sale) awaitQuiet() {
	s.Advance(office.HoldTime)
	s.Must(s.Await("the last message", func() bool {
		return s.Run("admin", "queue", "show", "-o", "{{.waiting}} {{.running}} {{.delayed}}", "default") == "0 0 0"
	}))
	if parked := s.Run("admin", "queue", "show", "-o", "{{.parked}}", "default"); parked != "0" {
		s.t.Errorf("%s messages or timers have failed", parked)
	}
}

// audit compares the orders with each other, with the books of the provider and with the seats.
func (s *sale) audit() {
	var names []string
	for i := range s.orders.Load() {
		names = append(names, fmt.Sprint(i+1))
	}
	var mu sync.Mutex
	buyers, counts := map[string]string{}, map[string]int{}
	s.Each(names, func(name string) error {
		o, err := s.show(name)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, ticket := range o.Tickets {
			seat := fmt.Sprint("seat-", ticket.Seat)
			if buyers[seat] != "" {
				return fmt.Errorf("%s is sold to %s and to order-%s", seat, buyers[seat], name)
			}
			buyers[seat] = "order-" + name
		}
		charge := s.provider.Charge("pay-" + name)
		counts[string(o.State)]++
		if charge.Refunded {
			counts["refunded"]++
		}
		if !isSettled(o, charge) {
			return fmt.Errorf("order %s is not settled: it is %+v, and the provider has %+v", name, o, charge)
		}
		return nil
	})
	s.checkSeats(buyers)
	s.t.Logf("%d orders: %v; %d requests had no answer", len(names), counts, s.Repeats.Load())
	for _, outcome := range []string{"sold", "unavailable", "expired", "refunded"} {
		if counts[outcome] == 0 {
			s.t.Errorf("no order is %s", outcome)
		}
	}
}

// isSettled reports whether an order has ended, and its customer has either all seats or all the money.
func isSettled(o office.Order, charge provider.Charge) bool {
	if o.State != office.Sold {
		hasMoney := charge.Cents == 0 || charge.Refunded
		return o.State.Ended() && len(o.Tickets) == 0 && hasMoney
	}
	var want provider.Charge
	for _, ticket := range o.Tickets {
		want.Cents += ticket.Cents
	}
	return len(o.Tickets) == o.Wanted && charge == want
}

// checkSeats checks that each sold seat belongs to its buyer, and that all others are free.
func (s *sale) checkSeats(buyers map[string]string) {
	for line := range strings.Lines(s.Run("admin", "get", "-o", "{{.namespace}} {{.value}}", "seat-*", "Holder")) {
		seat, holder, _ := strings.Cut(strings.TrimSpace(line), " ")
		if holder != buyers[seat] {
			s.t.Errorf("%s has the holder %q, want %q", seat, holder, buyers[seat])
		}
		delete(buyers, seat)
	}
	if len(buyers) > 0 {
		s.t.Errorf("these sold seats do not exist: %v", buyers)
	}
}
