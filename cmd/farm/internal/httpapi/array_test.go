package httpapi

import (
	"fmt"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

func TestPutArray(t *testing.T) {
	tier.Gate(t)
	u := startFarm(t, localfarm.ClusterOptions{Nodes: 1}).user(t, 0)
	file := func(shape, elements string) string {
		header := "{'descr': '>i2', 'fortran_order': True, 'shape': " + shape + ", }\n"
		return fmt.Sprintf("\x93NUMPY\x01\x00%c\x00%s%s", len(header), header, elements)
	}
	const put, get = "PUT namespaces/a/variables/u", "GET namespaces/a/variables/u"
	matrix := file("(2, 2)", "\x00\x01\x00\x02\x00\x03\xff\xff")
	once := u.with("Idempotency-Key", "first")
	once.send(put, matrix, 204)
	u.send(get, "", 200, `"value":[[1,3],[2,-1]]`, `"type":"[][2]int16"`)
	u.send(put, file("(1, 2)", "\x00\x07\x00\x08"), 204)

	once.send(put, matrix, 204)
	once.send(put, file("(0, 2)", ""), 409)
	u.send(put, matrix[:len(matrix)-1], 400, "cut off")
	u.send(put, file("(100000000, 0, 5)", ""), 413, "claims")
	u.send(put, file("(1,)", "\x00\x01"), 400)
	u.send("POST namespaces/a/exec", matrix, 400, "not UTF-8")
	u.send(get, "", 200, `"value":[[7,8]]`)
}
