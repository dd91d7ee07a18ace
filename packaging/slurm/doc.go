// Package slurm contains the script that runs a worker in an allocation of Slurm. A nightly test
// checks the script and the flag --slurm with a real Slurm and a real farm.
package slurm
