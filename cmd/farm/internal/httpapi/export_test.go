package httpapi

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"farm/tasks"
)

func testExport(t *testing.T, u user) {
	u.send("POST namespaces/table-1/exec", `Money, Owner, u := 1<<60, "=Ann", []uint8{1, 2}`, 201, `"state":"succeeded"`)
	u.send("POST namespaces/table-2/exec", `Money, Owner, u := 0.5, 7, []uint8{3}`, 201, `"state":"succeeded"`)
	u.send("PUT namespaces/table-3/variables/Money", "1", 204)
	const table = "namespace,Money,Owner\ntable-1,1152921504606846976,=Ann\ntable-3,1,\n"
	for _, reader := range []user{u, u.with("Range", "bytes=3-5")} {
		answer := reader.open("GET export/get/table-%5B13%5D/Money,Owner.csv?pages=true", "")
		got := must(io.ReadAll(answer.Body))(t)
		answer.Body.Close()
		if answer.StatusCode != http.StatusOK || string(got) != table || answer.ContentLength != int64(len(table)) {
			t.Errorf("status %d, length %d: %s", answer.StatusCode, answer.ContentLength, got)
		}
	}
	head := u.open("HEAD export/get/table-%2A/Money.parquet", "")
	head.Body.Close()
	if head.StatusCode != http.StatusOK || head.ContentLength != -1 { // with a length, DuckDB would ask for ranges
		t.Errorf("HEAD has the status %d and the length %d", head.StatusCode, head.ContentLength)
	}
	next := u.open("HEAD export/get/table-%2A/Money.parquet", "")
	next.Body.Close()
	if tag := head.Header.Get("ETag"); tag == "" || tag == next.Header.Get("ETag") { // DuckDB would use its cache
		t.Errorf("two answers have the ETag %q", tag)
	}
	if got := u.send("GET export/gather/table-{1..2}/u.npy", "", 200, "(3,)"); !strings.HasSuffix(got, "\n\x01\x02\x03") {
		t.Errorf("the array is %q", got)
	}
	u.send("GET export/get/table-1/u.npy", "", 200, "(2,)")
	u.send("GET export/get/table-%2A/Owner.csv", "", 400, "shares no column")
	u.send("GET export/gather/table-%2A/u.csv", "", 404, "table-3")
	u.send("GET export/get/table-{1..999999}/u.csv", "", 413, "a pattern")
	u.send("GET export/get/none-%2A/u.csv", "", 404)
	u.send("GET export/gather/table-1/u,Money.csv", "", 400, "one variable")
	u.send("GET export/get/table-1/Money", "", 400, "format")
	u.send("GET export/get/table-1/Money.xls", "", 400, "does not write")
	u.send("GET export/get/table-1/Money.csv?pages=maybe", "", 400, "true or false")
	u.send("GET export/put/table-1/Money.csv", "", 404, "get or gather")
	u.with("Authorization", "").send("GET export/get/table-1/Money.csv", "", 401)

	token, _, err := u.farm.CreateToken(t.Context(), tasks.TokenOptions{Role: tasks.RoleRead, Namespaces: []string{"table-1"}})
	check(t, err)
	narrow := u.with("Authorization", "Bearer "+token)
	if got := narrow.send("GET export/get/table-%2A/Money.jsonl", "", 200, "table-1"); strings.Count(got, "\n") != 1 {
		t.Errorf("a token for one namespace gets %s", got)
	}
	narrow.send("GET export/get/table-1,table-3/Money.csv", "", 403)
}
