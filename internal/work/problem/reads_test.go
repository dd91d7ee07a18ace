package problem

import (
	"strings"
	"testing"

	"farm/internal/api"
)

func TestFailingReadsAreOneProblemForEachDeployment(t *testing.T) {
	found := Find(Facts{Status: &api.Status{}, Reads: []FailingReads{
		{Deployment: "a-*", Method: "A.Get", NoWorker: true},
		{Deployment: "a-*", Method: "A.Get", Timeouts: 5, Last: "a-1"},
		{Deployment: "b-*", Method: "B.Get", Timeouts: 4, Last: "b-1"},
	}})
	if len(found) != 2 {
		t.Fatalf("the problems are %v", found)
	}
	if p := found[0]; p.Subject != "a-*" || !strings.Contains(p.Remedy, "farm deployment show 'a-*'") {
		t.Errorf("the lack of a worker is %v", p)
	}
	if p := found[1]; p.Message != "reads of B.Get keep timing out, 4 of them recently, the last in b-1" {
		t.Errorf("the timeouts are %v", p)
	}
}
