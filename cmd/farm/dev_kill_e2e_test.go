package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"farm/internal/testutil/tier"
)

// An HTTP client with one address and no retries counts correctly while nodes die.
func TestDevKillsNodes(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	dir := t.TempDir()
	for _, wrong := range []string{"0s", "999ms", "61m", "5s -n 1", "5s -n 2"} {
		r := runProcess(t, dir, "", strings.Fields("dev --kill-every "+wrong)...)
		if r.code != exitUsage || fileExists(filepath.Join(dir, localDir)) {
			t.Fatalf("%s: %+v", wrong, r)
		}
	}
	log, err := os.Create(filepath.Join(dir, "dev.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	printed := func(pattern string) []string {
		text, _ := os.ReadFile(log.Name())
		return regexp.MustCompile(pattern).FindStringSubmatch(string(text))
	}
	cmd := farmProcess(t.Context(), dir, "dev", "--kill-every", "1s")
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil || t.Failed() {
			t.Errorf("%v: %s", err, printed(`(?s).*`))
		}
	}()
	const address = `HTTP API is at (\S+),`
	await(t, "the farm is ready", func() bool { return printed(address) != nil })
	post := func(token, source string) (status, value int) {
		url := "http://" + printed(address)[1] + "/v1/namespaces/counter/exec"
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(source))
		request.Close = true
		if token != "" {
			request.Header.Set("Authorization", "Bearer "+token)
		}
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		var task struct{ Value int }
		json.NewDecoder(answer.Body).Decode(&task)
		return answer.StatusCode, task.Value
	}
	if status, _ := post("", "1"); status != http.StatusUnauthorized {
		t.Errorf("without a token: status %d", status)
	}
	token := strings.TrimSpace(runProcess(t, dir, "", "token", "create", "--role", "run").out)
	post(token, "n := 0")
	count := 0
	await(t, "the leader and a follower were killed", func() bool {
		count++
		if status, n := post(token, "n++\nn"); n != count {
			t.Fatalf("request %d: status %d, value %d", count, status, n)
		}
		return printed(`(?s)killed n\d, the leader.*runs again.*killed n\d, a follower.*runs again`) != nil
	})
}
