# Validation of GraphQL queries against schemas.
cases:
  - note: graphql/a valid query uses only fields of the schema
    query: data.t.p = x
    modules:
      - |
        package t

        schema := `type Query { shop(id: ID!): Shop } type Shop { name: String }`

        p := {q | some q in data.queries; graphql.is_valid(q, schema)}
    data:
      queries:
        - '{ shop(id: 1) { name } }'
        - 'query q($id: ID!) { shop(id: $id) { __typename } }'
        - 'query q($id: ID) { shop(id: $id) { name } }'
        - '{ shop(id: 1) }'
        - '{ shop { name } }'
        - '{ shop(id: 1) { name { x } } }'
        - '{ stock }'
        - 'mutation { shop(id: 1) { name } }'
        - '{ shop(id: 1) { ...f } }'
        - '{'
    want_result:
      - x: ["query q($id: ID!) { shop(id: $id) { __typename } }", "{ shop(id: 1) { name } }"]

  - note: graphql/operands may be strings or parsed objects
    query: data.t.p = x
    modules:
      - |
        package t

        schema := "type Query { shop: Int }"

        p := [valid |
        	some query in ["{ shop }", graphql.parse_query("{ shop }"), {"Operations": 1}]
        	some types in [schema, graphql.parse_schema(schema)]
        	valid := graphql.is_valid(query, types)
        ]
    want_result:
      - x: [true, true, true, true, false, false]

  - note: graphql/a valid schema defines every type that it uses
    query: data.t.p = x
    modules:
      - |
        package t

        p := [graphql.schema_is_valid(s) | some s in data.schemas]
    data:
      schemas:
        - 'type Query { a: Int }'
        - 'type Query { a: B }'
        - 'type Query { a: B } input B { c: Int }'
        - 'type Query implements B { a: Int } interface B { c: Int }'
        - 'type Query { a: Int } extend type Query { b: Int }'
        - 'type Query { a: Int } type Query { b: Int }'
        - ''
    want_result:
      - x: [true, false, false, false, true, false, true]

  - note: graphql/parse_and_verify returns both trees on success
    query: data.t.p = x
    modules:
      - |
        package t

        p := [[valid, count(query), count(schema)] |
        	some q in ["{ shop }", "{ stock }"]
        	[valid, query, schema] := graphql.parse_and_verify(q, "type Query { shop: Int }")
        ]
    want_result:
      - x: [[true, 1, 1], [false, 0, 0]]

  - note: graphql/an unknown field is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := graphql.parse(`{ count }`, `type Query { shop: Int }`)
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "graphql.parse: Cannot query field \"count\" on type \"Query\" in GraphQL string at location 1:3"

  - note: graphql/an unknown type is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := graphql.parse(`{ shop }`, `type Query { shop: Shop }`)
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "graphql.parse: Error in gqlparser SchemaDocument to Schema conversion: input:1:20: Undefined type Shop."

  - note: graphql/every error is reported
    query: data.t.p = x
    modules:
      - |
        package t

        p := graphql.parse(`{ shop(a: "x") shop(a: 2) }`, `type Query { shop(a: Int): Int }`)
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "graphql.parse: Int cannot represent non-integer value: \"x\"\ninput:1:16: Fields \"shop\" conflict because they have differing arguments. Use different aliases on the fields to fetch both if this was intentional in GraphQL string at location 1:12"

  - note: graphql/a recursive fragment is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := graphql.parse(`{ shop { ...f } } fragment f on Shop { ...g } fragment g on Shop { a ...f }`, `type Query { shop: Shop } type Shop { a: Int }`)
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "graphql.parse: Cannot spread fragment \"f\" within itself via \"g\" in GraphQL string at location 1:73"

  - note: graphql/an unused variable is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := graphql.parse(`query q($a: Int) { shop }`, `type Query { shop: Int }`)
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "graphql.parse: Variable \"$a\" is never used in operation \"q\" in GraphQL string at location 1:9"

  - note: graphql/a missing argument is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := graphql.parse(`{ shop }`, `type Query { shop(a: Int!): Int }`)
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "graphql.parse: Field \"shop\" argument \"a\" of type \"Int!\" is required, but it was not provided in GraphQL string at location 1:3"

  - note: graphql/an input type must not require itself
    query: data.t.p = x
    modules:
      - |
        package t

        inputs := [
        	"input A { b: B! } input B { c: C! } input C { x: Int! }",
        	"input A { b: B! } input B { c: C! } input C { a: A! }",
        	"input A { b: B! } input B { c: C! } input C { a: A }",
        	"input A { b: [A!]! }",
        	"input A { b: B! } input B { b: B! }",
        ]

        p := [graphql.schema_is_valid(concat(" ", ["type Query { a(x: A): Int }", text])) | some text in inputs]
    want_result:
      - x: [true, false, true, true, false]
