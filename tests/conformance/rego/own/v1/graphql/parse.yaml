# Parsing of GraphQL queries and schemas into objects.
cases:
  - note: graphql/a query parses into operations and fragments
    query: data.t.p = x
    modules:
      - |
        package t

        p := graphql.parse_query(`query q($n: Int = 3) {
        	a: shop(first: $n) { ...f }
        }

        fragment f on Shop { name }`)
    want_result:
      - x:
          Operations:
            - Description: ""
              Name: q
              Operation: query
              VariableDefinitions:
                - DefaultValue: {ExpectedTypeHasDefault: false, Kind: 1, Raw: "3"}
                  Description: ""
                  Type: {NamedType: Int, NonNull: false}
                  Used: false
                  Variable: "n"
              SelectionSet:
                - Alias: a
                  Name: shop
                  Arguments:
                    - Name: first
                      Value: {ExpectedTypeHasDefault: false, Kind: 0, Raw: "n"}
                  SelectionSet:
                    - Name: f
          Fragments:
            - Description: ""
              Name: f
              TypeCondition: Shop
              SelectionSet:
                - {Alias: name, Name: name}

  - note: graphql/a schema parses into definitions
    query: data.t.p = x
    modules:
      - |
        package t

        p := graphql.parse_schema(`"Where all begins." type Query { a(b: [Int!]): ID! }`)
    want_result:
      - x:
          Definitions:
            - BuiltIn: false
              Description: Where all begins.
              Kind: OBJECT
              Name: Query
              Fields:
                - Description: ""
                  Name: a
                  Type: {NamedType: ID, NonNull: true}
                  Arguments:
                    - Description: ""
                      Name: b
                      Type:
                        NamedType: ""
                        NonNull: false
                        Elem: {NamedType: Int, NonNull: true}

  - note: graphql/a truncated query is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := graphql.parse_query("{ a")
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "graphql.parse_query: Expected Name, found <EOF> in GraphQL string at location 1:4"

  - note: graphql/a malformed schema is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := graphql.parse_schema("type Query { a: }")
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "graphql.parse_schema: Expected Name, found } in GraphQL string at location 1:17"

  - note: graphql/query depth is limited
    query: data.t.p = x
    modules:
      - |
        package t

        p := graphql.parse_query(concat("", ["{a" | some _ in numbers.range(1, 300)]))
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "graphql.parse_query: exceeded maximum nesting depth of 250 in GraphQL string at location 1:501"
