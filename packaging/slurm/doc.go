// Package slurm contains the script that runs a worker in an allocation of Slurm. "make test-slurm" runs it
// with a real Slurm and a real farm.
package slurm
