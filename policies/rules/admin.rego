package rules.admin

exempt contains "an administrator" if input.request.metadata.role == "admin"
