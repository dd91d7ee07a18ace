package offer

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseUnits(t *testing.T) {
	for texts, want := range map[string]string{
		"gpu=2":                               "map[gpu:[0 1]]",
		"gpu=0,2 fpga=1":                      "map[fpga:[0] gpu:[0 2]]",
		"gpu=0,2,fpga=2,,seat=1":              "map[fpga:[2] gpu:[0 2] seat:[0]]",
		"gpu=MIG-GPU-5c1e/1/0,":               "map[gpu:[MIG-GPU-5c1e/1/0]]",
		"gpu=,":                               "map[]",
		"gpu=4096":                            " 4095]]",
		"gpu=4097":                            "use 1 to 4096",
		"gpu=0":                               "a comma also after a single one",
		"gpu=":                                "a comma also after a single one",
		"gpu":                                 "such as gpu=4",
		"gpu=1 2":                             "such as gpu=4",
		"gpu=1 gpu=2":                         "occurs twice",
		"gpu=1,1":                             "the unit 1 twice",
		"gpu=é,":                              "visible ASCII",
		"GPU=,":                               "lower-case",
		"memory=2":                            "not a counted resource",
		"a=1,b=1,c=1,d=1,e=1,f=1,g=1,h=1,i=1": "the limit is 8",
	} {
		units, err := ParseUnits(strings.Fields(texts), environment(""))
		got := fmt.Sprint(units)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %.200s, want %s", texts, got, want)
		}
	}
}
