package httpapi

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"farm/internal/work/kinds"
	"farm/tasks"
)

func TestLargeReadsReserveMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := &budgets{results: newNamedBudget(2*kinds.MaxReadResult*memoryPerResultByte, "memory")}
		request := func(size int) (c *call, reads int, err error) {
			c = &call{r: httptest.NewRequest(http.MethodGet, "/", nil), budgets: shared}
			_, err = c.readWithinBudget(func() (*tasks.Info, error) {
				reads++
				return &tasks.Info{Value: make([]byte, size)}, nil
			})
			return c, reads, err
		}
		slow, _, err := request(kinds.MaxReadResult)
		check(t, err)
		if _, reads, err := request(smallValueBytes); reads != 1 || err != nil {
			t.Errorf("a small result needs %d reads, and ends with %v", reads, err)
		}
		if _, _, err := request(smallValueBytes + 1); err == nil {
			t.Error("a result has passed a full budget")
		}
		go func() {
			synctest.Wait()
			slow.dropResult()
		}()
		if _, reads, err := request(smallValueBytes + 1); reads != 2 || err != nil {
			t.Errorf("a request that has waited needs %d reads, and ends with %v", reads, err)
		}
	})
}

func TestAllowNamesHead(t *testing.T) {
	answer := httptest.NewRecorder()
	New(t.Context(), Setup{}).ServeHTTP(answer, httptest.NewRequest(http.MethodDelete, Prefix+"namespaces/a/call/A.Get", nil))
	if got := answer.Header().Get("Allow"); got != "POST, GET, HEAD" {
		t.Errorf("the route allows %s", got)
	}
}
