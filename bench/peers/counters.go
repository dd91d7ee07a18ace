package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// load is a number of calls that go to some counters in turn.
type load struct {
	name, method            string
	callers, objects, calls int
}

var loads = []load{
	{name: "single", method: "Add", callers: 1, objects: 1, calls: 300},
	{name: "hot", method: "Add", callers: 64, objects: 1, calls: 1500},
	{name: "spread", method: "Add", callers: 128, objects: 5000, calls: 5000},
	{name: "waiting", method: "Slow", callers: 200, objects: 200, calls: 600},
}

// leastWarmUp is the least number of calls before a measurement.
const leastWarmUp = 100

var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000}, Timeout: time.Minute}

// counters is a server of counters.
type counters struct {
	url   string // with one %s for the object, and one for the method
	token string // can be empty
}

// measure returns the calls per second of each load. A first pass creates the objects, and is not timed.
func (c counters) measure(ctx context.Context) (rates []float64, err error) {
	defer httpClient.CloseIdleConnections()
	for _, l := range loads {
		sums := make([][]int, l.objects)
		if err := c.pass(ctx, l, max(l.objects, leastWarmUp), sums); err != nil {
			return nil, err
		}
		begun := time.Now()
		if err := c.pass(ctx, l, l.calls, sums); err != nil {
			return nil, err
		}
		rates = append(rates, float64(l.calls)/time.Since(begun).Seconds())
		for object, answers := range sums {
			if counted := slices.Max(answers); counted != len(answers) {
				return nil, fmt.Errorf("%s%d has counted %d of %d calls", l.name, object, counted, len(answers))
			}
		}
	}
	return rates, nil
}

// pass makes a number of calls, and adds each answer to the sums of its object.
func (c counters) pass(ctx context.Context, l load, calls int, sums [][]int) error {
	var mu sync.Mutex
	var callers sync.WaitGroup
	errs := make([]error, l.callers)
	for caller := range l.callers {
		callers.Go(func() {
			for i := caller; i < calls; i += l.callers {
				object := i % l.objects
				sum, err := c.addOne(ctx, fmt.Sprint(l.name, object), l.method)
				if err != nil {
					errs[caller] = err
					return
				}
				mu.Lock()
				sums[object] = append(sums[object], sum)
				mu.Unlock()
			}
		})
	}
	callers.Wait()
	return cmp.Or(errs...)
}

// addOne returns the new sum of a counter. Restate answers with that number, and farm with a task.
func (c counters) addOne(ctx context.Context, object, method string) (int, error) {
	body, err := post(ctx, fmt.Sprintf(c.url, object, method), c.token, "1")
	if err != nil {
		return 0, err
	}
	var task struct{ Value int }
	if json.Unmarshal(body, &task.Value) != nil {
		err = json.Unmarshal(body, &task)
	}
	if err != nil || task.Value == 0 {
		return 0, fmt.Errorf("%s has answered %s", object, body)
	}
	return task.Value, nil
}

// post sends JSON, and returns the body of a successful answer.
func post(ctx context.Context, url, token, body string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := httpClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s: %s: %s", url, response.Status, answer)
	}
	return answer, err
}
