// Command plain computes the plate of the heat example in one loop, without farm. It prints the
// temperatures as JSON, in which different floats have different digits.
package main

import (
	"encoding/json"
	"log"
	"os"
)

const height, width, steps = 16, 32, 100

func main() {
	var plate [height + 2][width]float64 // with a cold row above and below
	for y := 1; y <= height; y++ {
		plate[y][0] = 100
	}
	for range steps {
		old := plate
		for y := 1; y <= height; y++ {
			for x := 1; x < width-1; x++ {
				plate[y][x] = (old[y-1][x] + old[y+1][x] + old[y][x-1] + old[y][x+1]) / 4
			}
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(plate[1 : height+1]); err != nil {
		log.Fatal(err)
	}
}
