#!/bin/bash
# Calls the variants of all samples in units.tsv, and prints them as a table.
# Start "farm dev" in this folder first, or set FARM_ADDR.
#
#   FARM   the farm command; default: farm
set -eu
farm=${FARM:-farm}
cd "$(dirname "$0")"
run() { "$farm" run --detach --reuse "$@"; }

index=$(run --file genome.fa --bash -- 'bwa index genome.fa && samtools faidx genome.fa')
lanes=$(run --in units.tsv --attach '{r1}' --attach '{r2}' --from-all "$index" -- ./align '{r1}' '{r2}' '{sample}' '{lane}' '{sample}.{lane}.bam')
samples=$(run --from "$lanes" --group-by '{sample}' --bash -- './merge {sample}.bam *.bam')
parts=$(run --from "$samples" --grid chrom=chr1,chr2,chrX --from-all "$index" --file genome.fa -- ./call '{sample}.bam' '{chrom}' '{sample}.bcf')
"$farm" run --reuse --from "$parts" --group-by '{chrom}' --bash -- './genotype *.bcf'
