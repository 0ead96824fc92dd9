package rules.platform_test

import data.rules.platform

test_document_sets_the_ceiling if {
	platform.at_most == {"the platform's limit": 10} with data.external.platform.max_replicas as 10
}

test_no_ceiling_without_the_document if count(platform.at_most) == 0 with data.external as {}
