#!/bin/sh
# One farm worker in a Slurm allocation. Options of sbatch override those below, and arguments after the
# script go to "farm worker". Other users can see all of them, so keep the token in a file:
#
#   sbatch --array=1-20 --time=8:00:00 worker.sh --join 10.0.0.1:7401 --token-file ~/worker.token
#
# The machines need farm in their PATH, or its path in the variable FARM.
# Ask for memory with --mem-per-cpu. Slurm refuses --mem and --mem-per-gpu unless you delete that line below.
#
#SBATCH --job-name=farm-worker
#SBATCH --output=farm-worker-%j.log
#SBATCH --nodes=1
#SBATCH --ntasks=1
#SBATCH --cpus-per-task=4
#SBATCH --mem-per-cpu=2G
#SBATCH --time=4:00:00
set -eu

# Slurm kills a job KillWait after SIGTERM, which is 30 seconds by default. The worker needs five seconds
# more than this timeout.
export FARM_WORKER_DRAIN_TIMEOUT="${FARM_WORKER_DRAIN_TIMEOUT:-20s}"
export FARM_WORKER_IDLE_EXIT="${FARM_WORKER_IDLE_EXIT:-5m}"
export FARM_WORKER_NAME="${FARM_WORKER_NAME:-$SLURMD_NODENAME-$SLURM_JOB_ID}"

# The worker takes its lifetime from this variable, which Slurm 22.05 does not set. One job of an array has
# the ID of the whole array, so squeue can print several lines.
if [ -z "${SLURM_JOB_END_TIME:-}" ]; then
	SLURM_JOB_END_TIME=$(SLURM_TIME_FORMAT=%s squeue --noheader --jobs "$SLURM_JOB_ID" --format '%A %e' |
		awk -v job="$SLURM_JOB_ID" '$1 == job && $2 ~ /^[0-9]+$/ { print $2 }')
	export SLURM_JOB_END_TIME
fi

# The worker is the only task, so it has all CPUs of the allocation. With --exclusive these are more than --cpus-per-task.
unset SLURM_CPUS_PER_TASK

if [ "${SLURM_JOB_NUM_NODES:-1}" != 1 ]; then
	echo "worker.sh: warning: only one of the $SLURM_JOB_NUM_NODES nodes gets a worker; use --array instead of --nodes" >&2
fi

# Without exec, SIGTERM would end this shell, and with it the allocation of a worker that still drains.
exec "${FARM:-farm}" worker "$@"
