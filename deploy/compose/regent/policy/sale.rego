# During a sale, containers are ready before the customers arrive.
package rules.sale

sale_is_on := false

at_least["the sale"] := 8 if sale_is_on
