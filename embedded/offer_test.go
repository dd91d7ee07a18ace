package embedded_test

import (
	"testing"

	"farm/embedded"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestOneReplicaOffersTheResources(t *testing.T) {
	tier.Gate(t)
	c := open(t, t.TempDir(), embedded.Options{Replicas: 3, CPUs: 3, Memory: 5 << 30, Resources: map[string][]string{"seat": {"a"}}}).Client()
	for range 4 {
		i, err := c.Run(t.Context(), tasks.Task{CPUs: 3, Memory: 5 << 30, Resources: map[string]int{"seat": 1}, Source: `import "farm"; farm.Resource("seat")`})
		if err != nil || string(i.Value) != `["a"]` || i.Worker != "n1" {
			t.Fatalf("%+v, %v", i, err)
		}
	}
}
