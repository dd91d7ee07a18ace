// Package programs contains the benchmark programs. Each takes a size and returns a number that
// depends on all its steps. The source is also a cell, so it only uses features that every engine
// supports. The benchmarks compare it with the same programs in Python, in testdata/programs.py of
// package bench. It is not meant for users.
package programs

import (
	"container/heap"
	"encoding/binary"
	"math"
	"math/bits"
	"math/rand"
	"sort"
	"strings"
)

// Loop adds numbers.
func Loop(n int) int {
	s := 0
	for i := 0; i < n; i++ {
		s += i ^ i>>3
	}
	return s
}

// Fib computes a Fibonacci number with recursive calls.
func Fib(n int) int {
	if n < 2 {
		return n
	}
	return Fib(n-1) + Fib(n-2)
}

// Matmul multiplies two matrices with n rows and columns.
func Matmul(n int) int {
	a, b, c := matrix(n, 1), matrix(n, 2), matrix(n, 0)
	for i := 0; i < n; i++ {
		for j := 0; j < n; j++ {
			s := 0.0
			for k := 0; k < n; k++ {
				s += a[i][k] * b[k][j]
			}
			c[i][j] = s
		}
	}
	sum := 0.0
	for i := 0; i < n; i++ {
		for j := 0; j < n; j++ {
			sum += c[i][j]
		}
	}
	return int(sum)
}

// matrix returns an n×n matrix of digits, whose pattern depends on f.
func matrix(n, f int) [][]float64 {
	m := make([][]float64, n)
	for i := range m {
		m[i] = make([]float64, n)
		for j := 0; j < n; j++ {
			m[i][j] = float64((i + f*j) % 10)
		}
	}
	return m
}

// Mandelbrot counts the iterations for n×n points, at most 200 for each.
func Mandelbrot(n int) int {
	steps := 0
	for py := 0; py < n; py++ {
		for px := 0; px < n; px++ {
			cx := float64(px)/float64(n)*3 - 2
			cy := float64(py)/float64(n)*2 - 1
			x, y := 0.0, 0.0
			for i := 0; i < 200 && x*x+y*y <= 4; i++ {
				x, y = x*x-y*y+cx, 2*x*y+cy
				steps++
			}
		}
	}
	return steps
}

// Sieve counts the primes up to n.
func Sieve(n int) int {
	composite := make([]bool, n+1)
	count := 0
	for i := 2; i <= n; i++ {
		if composite[i] {
			continue
		}
		count++
		for j := i * i; j <= n; j += i {
			composite[j] = true
		}
	}
	return count
}

// Build builds a string from n pieces.
func Build(n int) int {
	var b strings.Builder
	for i := 0; i < n; i++ {
		b.WriteString("item ")
		b.WriteByte(byte('a' + i%26))
	}
	return len(b.String())
}

// Append appends n bytes to a slice and then adds them.
func Append(n int) int {
	var b []byte
	for i := 0; i < n; i++ {
		b = append(b, byte(i))
	}
	s := 0
	for _, x := range b {
		s += int(x)
	}
	return s
}

// Count counts n numbers in a map.
func Count(n int) int {
	m := map[int]int{}
	for i := 0; i < n; i++ {
		m[i*7919%1009]++
	}
	return len(m)*1000000 + m[17]
}

// Words counts n words in a map.
func Words(n int) int {
	words := strings.Fields("the quick brown fox jumps over the lazy dog and the cat sleeps on")
	m := map[string]int{}
	for i := 0; i < n; i++ {
		m[words[i%len(words)]]++
	}
	return len(m)*1000000 + m["the"]
}

// Sort sorts n numbers with a comparison function.
func Sort(n int) int {
	s := make([]int, n)
	x := 1
	for i := range s {
		x = (x*1103515245 + 12345) % 2147483648 // pseudorandom, and the same in Python
		s[i] = x
	}
	sort.Slice(s, func(i, j int) bool { return s[i] < s[j] })
	return s[0] + s[n/2] + s[n-1]
}

type shape interface{ Area() int }

type square struct{ side int }

type rectangle struct{ width, height int }

type dot struct{}

func (s square) Area() int     { return s.side * s.side }
func (r *rectangle) Area() int { return r.width * r.height }
func (dot) Area() int          { return 1 }

// Methods calls n methods through an interface.
func Methods(n int) int {
	shapes := []shape{square{3}, &rectangle{4, 5}, dot{}, square{7}}
	sum := 0
	for i := 0; i < n; i++ {
		sum += shapes[i&3].Area()
	}
	return sum
}

// Channel sends n numbers to another goroutine and receives their sum.
func Channel(n int) int {
	numbers, sum := make(chan int, 16), make(chan int)
	go func() {
		s := 0
		for x := range numbers {
			s += x
		}
		sum <- s
	}()
	for i := 0; i < n; i++ {
		numbers <- i
	}
	close(numbers)
	return <-sum
}

type vector struct{ x, y float64 }

func (a vector) minus(b vector) vector { return vector{a.x - b.x, a.y - b.y} }

func (a vector) length() float64 { return math.Sqrt(a.x*a.x + a.y*a.y) }

func (a *vector) addScaled(b vector, f float64) {
	a.x += b.x * f
	a.y += b.y * f
}

type particle struct {
	at   vector
	mass float64
}

// Particles adds the forces between n particles, with small structs and their methods.
func Particles(n int) int {
	all := make([]particle, n)
	for i := range all {
		all[i] = particle{vector{float64(i % 17), float64(i % 29)}, float64(1 + i%3)}
	}
	total := 0.0
	for _, p := range all {
		force := vector{}
		for _, q := range all {
			d := q.at.minus(p.at)
			r := d.length() + 1
			force.addScaled(d, q.mass/(r*r*r))
		}
		total += force.length()
	}
	return int(total * 1000)
}

// Random calls small functions of the standard library. Python has another generator, so Random
// counts properties that all random numbers have.
func Random(n int) int {
	r := rand.New(rand.NewSource(1))
	count := 0
	for i := 0; i < n; i++ {
		k := uint(r.Intn(256))
		if math.Exp(r.Float64()) < 3 {
			count += bits.OnesCount(k) + bits.OnesCount(255-k)
		}
	}
	return count
}

var plate, nextPlate [][]float64

// Heat spreads heat over n by n points, which are in variables of the namespace.
func Heat(n int) int {
	plate = make([][]float64, n)
	nextPlate = make([][]float64, n)
	for i := range plate {
		plate[i] = make([]float64, n)
		nextPlate[i] = make([]float64, n)
	}
	plate[n/2][n/2] = 1e9
	for step := 0; step < 50; step++ {
		for i := 1; i < n-1; i++ {
			for j := 1; j < n-1; j++ {
				nextPlate[i][j] = (plate[i-1][j] + plate[i+1][j] + plate[i][j-1] + plate[i][j+1]) / 4
			}
		}
		plate, nextPlate = nextPlate, plate
	}
	centre := plate[n/2][n/2]
	plate = nil // the benchmark should not measure how a namespace stores the plates
	nextPlate = nil
	return int(centre)
}

// Records writes and reads n binary records with small functions of a library.
func Records(n int) int {
	data := make([]byte, 8*n)
	for i := 0; i < n; i++ {
		binary.LittleEndian.PutUint32(data[8*i:], uint32(i%50))
		binary.LittleEndian.PutUint32(data[8*i+4:], uint32(i%1000))
	}
	sums := make([]int, 50)
	for at := 0; at < len(data); at += 8 {
		sums[binary.LittleEndian.Uint32(data[at:])] += int(binary.LittleEndian.Uint32(data[at+4:]))
	}
	return sums[7]
}

type queue struct{ costs []int }

func (q *queue) Len() int           { return len(q.costs) }
func (q *queue) Less(i, j int) bool { return q.costs[i] < q.costs[j] }
func (q *queue) Swap(i, j int)      { q.costs[i], q.costs[j] = q.costs[j], q.costs[i] }
func (q *queue) Push(x any)         { q.costs = append(q.costs, x.(int)) }

func (q *queue) Pop() any {
	last := q.costs[len(q.costs)-1]
	q.costs = q.costs[:len(q.costs)-1]
	return last
}

// Heap passes n numbers through a priority queue, whose methods a library calls.
func Heap(n int) int {
	q := &queue{}
	for i := 0; i < n; i++ {
		heap.Push(q, i*7919%10007)
	}
	sum := 0
	for i := 0; i < n; i++ {
		sum += i % 7 * heap.Pop(q).(int)
	}
	return sum
}

func upTo(n int) func(func(int) bool) {
	return func(yield func(int) bool) {
		for i := 0; i < n; i++ {
			if !yield(i) {
				return
			}
		}
	}
}

func filter(numbers func(func(int) bool), keep func(int) bool) func(func(int) bool) {
	return func(yield func(int) bool) {
		for x := range numbers {
			if keep(x) && !yield(x) {
				return
			}
		}
	}
}

// Iterate adds the even numbers below n through two iterators.
func Iterate(n int) int {
	sum := 0
	for x := range filter(upTo(n), func(x int) bool { return x%2 == 0 }) {
		sum += x
	}
	return sum
}

// bounce reflects a point at the nearest mirror, depth times.
func bounce(at vector, mirrors []vector, depth int) float64 {
	nearest := mirrors[0]
	for _, m := range mirrors {
		if m.minus(at).length() < nearest.minus(at).length() {
			nearest = m
		}
	}
	if depth == 0 {
		return at.length()
	}
	return 1 + bounce(nearest.minus(at.minus(nearest)).minus(vector{1, 2}), mirrors, depth-1)
}

// Mirrors reflects n points several times, with small structs in a recursive function.
func Mirrors(n int) int {
	mirrors := make([]vector, 30)
	for i := range mirrors {
		mirrors[i] = vector{float64(i % 6 * 5), float64(i / 6 * 7)}
	}
	sum := 0
	for i := 0; i < n; i++ {
		sum += int(bounce(vector{float64(i % 31), float64(i % 37)}, mirrors, 4))
	}
	return sum
}

type rotation [3][3]int

func (a rotation) times(b rotation) rotation {
	var c rotation
	for i := 0; i < 3; i++ {
		for j := 0; j < 3; j++ {
			for k := 0; k < 3; k++ {
				c[i][j] += a[i][k] * b[k][j]
			}
		}
	}
	return c
}

// Rotate multiplies n small matrices, which are arrays and so are passed as values.
func Rotate(n int) int {
	pose, turn := rotation{{1, 2, 3}, {4, 5, 6}, {7, 8, 9}}, rotation{{0, -1, 0}, {0, 0, 1}, {1, 0, 0}}
	sum := 0
	for i := 0; i < n; i++ {
		pose = pose.times(turn)
		sum += pose[i%3][0] * (i % 5)
	}
	return sum
}
