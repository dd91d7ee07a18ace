// Package bench compares the CPU time of farm's engines with compiled Go and CPython.
//
// All of them run the same programs, alternately. Package "programs" is compiled into the tests, and
// its source also runs as a cell on each engine. testdata/programs.py contains the programs in
// Python. BenchmarkEngines prints the table. The tests only check that all results are equal.
package bench
