package test

p if n|mbers.range(0, 1)
