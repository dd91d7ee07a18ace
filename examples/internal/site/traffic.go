package site

import (
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
)

// Request repeats a request until the front has an answer of the method.
func (s *Site) Request(method, path, key string) (status int, body string, err error) {
	err = s.Await("an answer to "+path, func() bool {
		status, body = s.send(method, path, key)
		isAnswer := status != 0 && status != http.StatusServiceUnavailable
		if !isAnswer {
			s.Repeats.Add(1)
		}
		return isAnswer
	})
	s.Answers.Add(1)
	return status, body, err
}

// send returns the status 0 if the front does not answer.
func (s *Site) send(method, path, key string) (status int, body string) {
	r, err := http.NewRequestWithContext(s.life, method, s.url.Load().(string)+path, nil)
	if err != nil {
		return 0, ""
	}
	r.Header.Set("Idempotency-Key", key)
	answer, err := s.http.Do(r)
	if err != nil {
		return 0, ""
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		return 0, ""
	}
	return answer.StatusCode, strings.TrimSpace(string(text))
}

// Each calls a function for all namespaces, in several goroutines.
func (s *Site) Each(namespaces []string, do func(namespace string) error) {
	s.t.Helper()
	var next atomic.Int64
	var running sync.WaitGroup
	for range s.options.AtOnce {
		running.Go(func() {
			for i := next.Add(1); i <= int64(len(namespaces)) && s.life.Err() == nil; i = next.Add(1) {
				if err := do(namespaces[i-1]); err != nil {
					s.End(err)
				}
			}
		})
	}
	running.Wait()
	s.Must(nil)
}

// StartTraffic repeats the visit of a customer in several goroutines, until the caller calls stop.
func (s *Site) StartTraffic(seed uint64, visit func(*rand.Rand) error) (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	for i := range uint64(s.options.AtOnce) {
		running.Go(func() {
			random := rand.New(rand.NewPCG(seed, i))
			for !stopped.Load() && s.life.Err() == nil {
				if err := visit(random); err != nil {
					s.End(err)
				}
			}
		})
	}
	return func() {
		stopped.Store(true)
		running.Wait()
	}
}

// AwaitTraffic waits for some further answers, so that the next event meets calls on their way.
func (s *Site) AwaitTraffic() {
	s.t.Helper()
	goal := s.Answers.Load() + int64(4*s.options.AtOnce)
	s.Must(s.Await("further answers", func() bool { return s.Answers.Load() >= goal }))
}
