module regent.example/regent/examples

go 1.27.0

require (
	github.com/mattn/go-sqlite3 v1.14.58
	google.golang.org/grpc v1.86.0
	regent.example/regent v0.1.0
	regent.example/regent/regentgrpc v0.1.0
)

require (
	golang.org/x/net v0.65.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20261221170044-6871568f69e5 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
)

replace regent.example/regent => ../

replace regent.example/regent/regentgrpc => ../regentgrpc
