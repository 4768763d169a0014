//! Why a request may come from another site, or has bypassed the proxy.

use crate::action::refusal::OriginRefusal;
use crate::wording::Wording;

impl Wording for OriginRefusal {
    fn sentence(&self) -> String {
        let sentence = match self {
            Self::HostMissing => "the request must have one Host header",
            Self::HostAmbiguous => "the request names two different hosts",
            Self::HostUnknown => {
                "the Host is unknown; add it to `allowed_hosts` in the configuration"
            }
            Self::Unencrypted => {
                "this console has no TLS certificate and can only be reached through its proxy"
            }
            Self::ForeignStream => {
                "a stream must be opened from the console's own site, with its Origin header"
            }
            Self::ForeignChange => {
                "changes must come from the console's own site, with its Origin header"
            }
            Self::ForeignExport => "exports must be started from the console's own site",
            Self::CsrfHeaderMissing => "changes need the header `X-Zooscope: 1`",
            Self::ProxyBypassed => "this console can only be reached through its proxy",
            Self::ProxyHeaderLookalike => {
                "the request has a header that resembles the proxy's; make the proxy remove it"
            }
            Self::ProxySecretMissing => "the request lacks the proxy's secret",
            Self::ProxyUserMissing => "the proxy must name exactly one user",
            Self::ProxyUserInvalid => "the proxy sent an invalid user name",
            Self::ProxyGroupsAmbiguous => "the proxy sent two headers with groups",
        };
        sentence.to_owned()
    }
}
