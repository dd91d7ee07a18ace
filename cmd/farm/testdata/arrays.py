"""Sends NumPy's files through the farm command that the first argument names, and compares what comes back."""
import gzip, io, os, subprocess, sys

import numpy as np


def farm(*args, stdin=b"", fails=None):
    r = subprocess.run([sys.argv[1], *args], input=stdin, capture_output=True)
    if fails is None:
        assert r.returncode == 0, (args, r.stderr)
    else:
        assert r.returncode != 0 and fails in r.stderr.decode(), (args, r.returncode, r.stderr)
    return r.stdout.decode().strip()


def content(a, version=None):
    b = io.BytesIO()
    np.lib.format.write_array(b, a, version)
    return b.getvalue()


def write(name, data):
    with open(name, "wb") as f:
        f.write(data)
    return name


def check(want, *args):
    """Checks that a command writes the bytes of np.save for an array in C order and the machine's byte order."""
    farm(args[0], "--out", "out.npy", *args[1:])
    want = np.asarray(want)
    want = want.astype(want.dtype.newbyteorder("="), order="C")
    got = np.load("out.npy")
    assert (got.dtype, got.shape) == (want.dtype, want.shape), (args, got.dtype, got.shape, want.dtype, want.shape)
    with open("out.npy", "rb") as f:
        assert f.read() == content(want), (args, got, want)


random = np.random.default_rng(1)


def any_bits(dtype, shape):
    """Returns random bits, so that floats have NaNs of all kinds, and integers their whole range."""
    if np.dtype(dtype) == bool:
        return np.asarray(random.random(shape) < 0.5)
    size = np.dtype(dtype).itemsize * int(np.prod(shape))
    return np.frombuffer(random.bytes(size), dtype).reshape(shape)


# Each type, in both byte orders, both orders of the elements and each version.
for i, name in enumerate("bool int8 int16 int32 int64 uint8 uint16 uint32 uint64 float32 float64 complex64 complex128".split()):
    for j, (order, layout) in enumerate(["<C", ">C", "<F", ">F"]):
        a = np.asarray(any_bits(np.dtype(name).newbyteorder(order), (10, 31, 7)), order=layout)
        farm("scatter", "t{0..3}", "of_" + name, write("in.npy", content(a, (1 + (i + j) % 3, 0))))
        check(a, "gather", "t{0..3}", "of_" + name)
    assert farm("get", "--type", "t0", "of_" + name).replace("byte", "uint8").replace("rune", "int32") == "[][][]" + name

halves = np.arange(1 << 16, dtype=np.uint16).view(np.float16)
halves = halves[~np.isnan(halves)]
farm("set", "--in", write("in.npy", content(halves)), "s", "halves")
check(halves.astype(np.float32), "get", "s", "halves")

for i, (shape, typ) in enumerate({
    (): "int16", (0,): "[]int16", (3,): "[]int16", (5, 4): "[][4]int16", (2, 5): "[][]int16", (0, 3): "[][3]int16", (3, 0): "[][0]int16",
    (6, 9, 3): "[][][3]int16", (2, 0, 3): "[][][3]int16", (2, 3, 1, 2, 5): "[][][][][]int16", (1,) * 32: "[]" * 31 + "[1]int16",
}.items()):
    a, key = any_bits(np.int16, shape), f"shape{i}"
    farm("set", "s{0..1}", key, "-", stdin=content(np.asarray(a, order="F")))
    assert farm("get", "--type", "s0", key) == typ, shape
    check(a, "get", "s0", key)
    check(np.stack([a, a]), "get", "s{0..1}", key)
    check(np.concatenate([np.atleast_1d(a)] * 2), "gather", "s{0..1}", key)
    if shape:  # some namespaces get no row
        farm("scatter", "e{0..3}", key, write("in.npy.gz", gzip.compress(content(a))))
        check(a, "gather", "e{0..3}", key)

# Values that travel in chunks, and several files as one array.
for key, a in {"picture": any_bits(np.uint8, (1200, 1600, 3)), "raw": any_bits(np.uint8, (3_000_001,)), "matrix": any_bits(np.float64, (1001, 700))}.items():
    farm("scatter", "big{0..1}", key, write("a.npy", content(a[:500])), write("b.npy", content(a[500:])))
    check(a, "gather", "big{0..1}", key)

# Cells see the numbers at NumPy's positions, and NumPy reads what cells and JSON have made.
farm("set", "--in", write("in.npy", content(np.asfortranarray(np.arange(30.0).reshape(2, 5, 3)))), "c", "x")
assert farm("exec", "c", "x[1][2][1]") == "22"
farm("exec", "c", """import ("math"; "time"; "gonum.org/v1/gonum/mat")
    type Row [2]float32
    rows := []*Row{{1, 2}, {float32(math.Inf(1)), float32(math.Copysign(0, -1))}}
    took := []time.Duration{time.Second}
    flat := []int{0, 1, 2, 3, 4, 5}
    views := [][]int{flat[3:], flat[:3]}
    dense := mat.NewDense(2, 3, []float64{1, 2, 3, 4, 5, 6})
    turned, column, diagonal := dense.T(), dense.ColView(1), mat.NewDiagDense(2, []float64{7, 8})""")
check(np.array([[1, 2], [np.inf, -0.0]], np.float32), "get", "c", "rows")
check([10**9], "get", "c", "took")
check([[3, 4, 5], [0, 1, 2]], "get", "c", "views")
check([[1.0, 2, 3], [4, 5, 6]], "get", "c", "dense")
check([[1.0, 4], [2, 5], [3, 6]], "get", "c", "turned")
check([2.0, 5], "get", "c", "column")
check(np.diag([7.0, 8]), "get", "c", "diagonal")
farm("set", "c", "fromJSON", "[[1, 2.5], [3, 4]]")
check([[1, 2.5], [3, 4]], "get", "c", "fromJSON")
farm("set", "m0", "n", "1")
farm("set", "m1", "n", "2.5")
check([1, 2.5], "gather", "m{0..1}", "n")

# A declared variable keeps its type, and a refusal changes no namespace.
farm("exec", "d{0..3}", "var wide [][]float64; var small []uint8; var waves []complex128; var ints []int")
tenths = np.arange(12, dtype=np.float32).reshape(4, 3) / 10
for key, a, dtype in [("wide", tenths, np.float64), ("small", np.arange(8), np.uint8), ("waves", tenths[:, 1], np.complex128), ("ints", np.arange(4.0), np.int64)]:
    farm("scatter", "d{0..3}", key, "-", stdin=content(a))
    check(a.astype(dtype), "gather", "d{0..3}", key)
huge = io.BytesIO()
np.lib.format.write_array_header_1_0(huge, {"descr": "<f8", "fortran_order": False, "shape": (1 << 20, 1 << 20)})
for cause, data in {
    "256": content(np.arange(249, 257)),
    "0.5": content(np.array([1, 1, 1, 0.5])),
    "objects": content(np.array([[1], [2, 3]], dtype=object)),
    "structured": content(np.zeros(4, [("größe✓", "f8")]), (3, 0)),
    "texts": content(np.array(["a"] * 4)),
    "cut off": content(np.arange(8))[:-1],
    "more data": content(np.arange(4)) * 2,
    "limit": huge.getvalue(),
    "single value": content(np.array(1)),
}.items():
    farm("scatter", "d{0..3}", "small", write("in.npy", data), fails=cause)
check(np.arange(8, dtype=np.uint8), "gather", "d{0..3}", "small")

# After a failure, the old file is whole, and no new one exists.
farm("exec", "r0", "rows := [][]int{{1, 2}}; mixed := 1<<53 + 1; flag := true; only := 1")
farm("exec", "r1", "rows := [][]int{{3}}; mixed := 0.5; flag := 1; names := []string{`a`}")
files = sorted(os.listdir())
for key, cause in {"rows": "ragged", "mixed": "9007199254740993", "flag": "bool", "only": "r1"}.items():
    for command, file in ("gather", "out.npy"), ("get", "new.npy"):
        farm(command, "--out", file, "r{0..1}", key, fails=cause)
farm("get", "--out", "new.npy", "r1", "names", fails="string")
assert sorted(os.listdir()) == files and np.load("out.npy").tolist() == list(range(8))
