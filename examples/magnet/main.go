// Command magnet simulates a magnetic film that cools down. farm runs the method Strip.Step as a
// loop. The command itself computes the same film in one piece, without farm, and prints the
// checksums of its quarters.
package main

import (
	"flag"
	"fmt"
)

func main() {
	rounds := flag.Int("rounds", 300, "number of time steps")
	flag.Parse()
	film := hotRows(0, height)
	for range *rounds {
		relax(film[height-1], film, film[0])
	}
	for i := range 4 {
		fmt.Printf("film%d: %q\n", i, checksum(film[i*height/4:(i+1)*height/4]))
	}
}
