# The document freeze is {"active": true} during a freeze.
package rules.freeze

no_scale_in contains "change freeze" if data.external.freeze.active == true

no_scale_out contains "change freeze" if data.external.freeze.active == true
