package t
import data.x as y
import future.keywords.in
p[x] { x = y[_] } { x = 2 }
q[x] = 3 { x = 1 } else = 4 { false }
r = {1 | 2, 3} | {a | a = 1}
default f(_) = 1
