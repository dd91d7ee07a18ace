"""The programs of programs.go in Python, and a loop that runs them on request.

Each line of the standard input contains the name of a program and its size. Each line of the output
contains the result and the CPU time in seconds.
"""

import functools
import heapq
import math
import queue
import random
import struct
import sys
import threading
import time


def Loop(n):
    s = 0
    for i in range(n):
        s += i ^ i >> 3
    return s


def Fib(n):
    if n < 2:
        return n
    return Fib(n - 1) + Fib(n - 2)


def matrix(n, f):
    return [[float((i + f * j) % 10) for j in range(n)] for i in range(n)]


def Matmul(n):
    a, b, c = matrix(n, 1), matrix(n, 2), matrix(n, 0)
    for i in range(n):
        for j in range(n):
            s = 0.0
            for k in range(n):
                s += a[i][k] * b[k][j]
            c[i][j] = s
    total = 0.0
    for i in range(n):
        for j in range(n):
            total += c[i][j]
    return int(total)


def Mandelbrot(n):
    steps = 0
    for py in range(n):
        for px in range(n):
            cx = px / n * 3 - 2
            cy = py / n * 2 - 1
            x, y = 0.0, 0.0
            i = 0
            while i < 200 and x * x + y * y <= 4:
                x, y = x * x - y * y + cx, 2 * x * y + cy
                steps += 1
                i += 1
    return steps


def Sieve(n):
    composite = [False] * (n + 1)
    count = 0
    for i in range(2, n + 1):
        if composite[i]:
            continue
        count += 1
        for j in range(i * i, n + 1, i):
            composite[j] = True
    return count


def Build(n):
    b = []
    for i in range(n):
        b.append("item ")
        b.append(chr(97 + i % 26))
    return len("".join(b))


def Append(n):
    b = bytearray()
    for i in range(n):
        b.append(i & 255)
    s = 0
    for x in b:
        s += x
    return s


def Count(n):
    m = {}
    for i in range(n):
        k = i * 7919 % 1009
        m[k] = m.get(k, 0) + 1
    return len(m) * 1000000 + m[17]


def Words(n):
    words = "the quick brown fox jumps over the lazy dog and the cat sleeps on".split()
    m = {}
    for i in range(n):
        w = words[i % len(words)]
        m[w] = m.get(w, 0) + 1
    return len(m) * 1000000 + m["the"]


def Sort(n):
    s = [0] * n
    x = 1
    for i in range(n):
        x = (x * 1103515245 + 12345) % 2147483648
        s[i] = x
    s.sort(key=functools.cmp_to_key(lambda a, b: a - b))
    return s[0] + s[n // 2] + s[n - 1]


class Square:
    def __init__(self, side):
        self.side = side

    def Area(self):
        return self.side * self.side


class Rectangle:
    def __init__(self, width, height):
        self.width, self.height = width, height

    def Area(self):
        return self.width * self.height


class Dot:
    def Area(self):
        return 1


def Methods(n):
    shapes = [Square(3), Rectangle(4, 5), Dot(), Square(7)]
    total = 0
    for i in range(n):
        total += shapes[i & 3].Area()
    return total


def Channel(n):
    numbers, result = queue.Queue(16), queue.Queue()

    def add():
        s = 0
        while True:
            x = numbers.get()
            if x is None:
                break
            s += x
        result.put(s)

    t = threading.Thread(target=add)
    t.start()
    for i in range(n):
        numbers.put(i)
    numbers.put(None)
    t.join()
    return result.get()


class Vector:
    __slots__ = ("x", "y")

    def __init__(self, x, y):
        self.x, self.y = x, y

    def minus(self, b):
        return Vector(self.x - b.x, self.y - b.y)

    def length(self):
        return math.sqrt(self.x * self.x + self.y * self.y)

    def add_scaled(self, b, f):
        self.x += b.x * f
        self.y += b.y * f


def Particles(n):
    particles = [(Vector(float(i % 17), float(i % 29)), 1.0 + i % 3) for i in range(n)]
    total = 0.0
    for p, _ in particles:
        force = Vector(0.0, 0.0)
        for q, mass in particles:
            d = q.minus(p)
            r = d.length() + 1
            force.add_scaled(d, mass / (r * r * r))
        total += force.length()
    return int(total * 1000)


def Random(n):
    r = random.Random(1)
    count = 0
    for _ in range(n):
        k = r.randrange(256)
        if math.exp(r.random()) < 3:
            count += k.bit_count() + (255 - k).bit_count()
    return count


def Heat(n):
    plate = [[0.0] * n for _ in range(n)]
    next_plate = [[0.0] * n for _ in range(n)]
    plate[n // 2][n // 2] = 1e9
    for _ in range(50):
        for i in range(1, n - 1):
            for j in range(1, n - 1):
                next_plate[i][j] = (plate[i - 1][j] + plate[i + 1][j] + plate[i][j - 1] + plate[i][j + 1]) / 4
        plate, next_plate = next_plate, plate
    return int(plate[n // 2][n // 2])


def Records(n):
    data, word = bytearray(8 * n), struct.Struct("<I")
    for i in range(n):
        word.pack_into(data, 8 * i, i % 50)
        word.pack_into(data, 8 * i + 4, i % 1000)
    sums = [0] * 50
    for at in range(0, len(data), 8):
        sums[word.unpack_from(data, at)[0]] += word.unpack_from(data, at + 4)[0]
    return sums[7]


def Heap(n):
    costs = []
    for i in range(n):
        heapq.heappush(costs, i * 7919 % 10007)
    return sum(i % 7 * heapq.heappop(costs) for i in range(n))


def Iterate(n):
    def up_to(n):
        for i in range(n):
            yield i

    def keep_if(numbers, keep):
        for x in numbers:
            if keep(x):
                yield x

    total = 0
    for x in keep_if(up_to(n), lambda x: x % 2 == 0):
        total += x
    return total


def bounce(at, mirrors, depth):
    nearest = mirrors[0]
    for m in mirrors:
        if m.minus(at).length() < nearest.minus(at).length():
            nearest = m
    if depth == 0:
        return at.length()
    return 1 + bounce(nearest.minus(at.minus(nearest)).minus(Vector(1.0, 2.0)), mirrors, depth - 1)


def Mirrors(n):
    mirrors = [Vector(float(i % 6 * 5), float(i // 6 * 7)) for i in range(30)]
    return sum(int(bounce(Vector(float(i % 31), float(i % 37)), mirrors, 4)) for i in range(n))


def times(a, b):
    c = [[0] * 3 for _ in range(3)]
    for i in range(3):
        for j in range(3):
            for k in range(3):
                c[i][j] += a[i][k] * b[k][j]
    return c


def Rotate(n):
    pose, turn = [[1, 2, 3], [4, 5, 6], [7, 8, 9]], [[0, -1, 0], [0, 0, 1], [1, 0, 0]]
    total = 0
    for i in range(n):
        pose = times(pose, turn)
        total += pose[i % 3][0] * (i % 5)
    return total


for line in sys.stdin:
    name, size = line.split()
    before = time.process_time()
    result = globals()[name](int(size))
    print(result, time.process_time() - before, flush=True)
