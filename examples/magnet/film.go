package main

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
)

// The film has 32 MiB. Its opposite edges are joined.
const width, height = 1024, 2048

// Row has the magnetisation of a row of points. Each point is an arrow in the plane of the film.
type Row [width]complex128

// hotRow returns row y of a hot film, whose short arrows point in all directions.
func hotRow(y int) (row Row) {
	random := rand.New(rand.NewPCG(1, uint64((y+height)%height)))
	for x := range row {
		row[x] = complex(random.Float64()-0.5, random.Float64()-0.5)
	}
	return row
}

// hotRows returns the rows from first up to end.
func hotRows(first, end int) []Row {
	rows := make([]Row, end-first)
	for i := range rows {
		rows[i] = hotRow(first + i)
	}
	return rows
}

// relax advances the Ginzburg-Landau equation by one time step: each arrow turns towards its four
// neighbours, and grows towards the length 1. The result is the sum of the squared changes.
func relax(above Row, rows []Row, below Row) (residual float64) {
	for y := range rows {
		old, next := rows[y], &below
		if y+1 < len(rows) {
			next = &rows[y+1]
		}
		for x, m := range &old {
			pull := above[x] + next[x] + old[(x+width-1)%width] + old[(x+1)%width]
			change := scale(0.2, pull) + scale(0.05*(1-square(m))-0.8, m)
			rows[y][x] = m + change
			residual += square(change)
		}
		above = old
	}
	return residual
}

func scale(f float64, m complex128) complex128 { return complex(f*real(m), f*imag(m)) }
func square(m complex128) float64              { return real(m)*real(m) + imag(m)*imag(m) }

func checksum(rows []Row) string {
	hash := sha256.New()
	for y := range rows {
		_ = binary.Write(hash, binary.LittleEndian, rows[y][:]) // a hash accepts all data
	}
	return fmt.Sprintf("%x", hash.Sum(nil)[:8])
}
