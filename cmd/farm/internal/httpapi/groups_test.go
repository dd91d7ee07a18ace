package httpapi

import (
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

func TestGroupsOfNamespaces(t *testing.T) {
	tier.Nightly(t)
	u := startFarm(t, localfarm.ClusterOptions{Nodes: 1}).user(t, 0)
	u.send("POST namespaces/c0/exec", "n := 1", 201)
	u.send("POST namespaces/c1/exec", "n := 1", 201)
	for _, group := range []string{"c*", "c0,c1", "c%7B0..1%7D"} {
		u.send("GET tasks?namespace="+group, "", 200, `"namespace":"c0"`, `"namespace":"c1"`)
		u.send("GET namespaces/"+group+"/variables/n", "", 400, "is a group of namespaces")
		u.send("PUT namespaces/"+group+"/variables/n", "2", 400, "is a group of namespaces")
		u.send("POST namespaces/"+group+"/exec", "n++", 400, "is a group of namespaces")
		u.send("POST namespaces/"+group+"/call/T.M", "", 400, "is a group of namespaces")
	}
	u.send("GET tasks?namespace=d*", "", 200, `"tasks":[]`)
	u.send("GET tasks?namespace=c0,", "", 400, "empty name")
}
