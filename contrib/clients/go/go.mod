module regent.example/regent

go 1.27.0
