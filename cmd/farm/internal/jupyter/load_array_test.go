package jupyter

import (
	"fmt"
	"testing"

	"farm/internal/testutil/tier"
)

func TestLoadArray(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	write := func(name, shape, elements string) {
		header := "{'descr': '|u1', 'fortran_order': False, 'shape': " + shape + ", }\n"
		c.write(name, fmt.Sprintf("\x93NUMPY\x01\x00%c\x00%s%s", len(header), header, elements))
	}
	write("pairs.npy", "(2, 2)", "\x01\x02\x03\xff")
	write("list.npy", "(3,)", "\x04\x05\x06")
	write("cut.npy", "(3,)", "\x07")
	c.run("%load a pairs.npy\na[1][1]", "var a [][2]uint8", "255")

	// An inferred type follows the file, and a declared one stays.
	c.run("%load a list.npy\na[2]", "var a []uint8", "6")
	c.fails("%load a cut.npy", "cut off")
	c.shows("%save a saved.npy\nvar wide []float64\n%load wide saved.npy\nwide[1] / 2", "2.5")
	c.run("small := [][]int8{{9}}")
	c.fails("%load small pairs.npy", "255")
	c.shows("small[0][0]", "9")

	// A pointer to the variable sees the new value.
	c.shows("var shared []int; p := &shared\n%load shared list.npy\n(*p)[0]", "4")
}
