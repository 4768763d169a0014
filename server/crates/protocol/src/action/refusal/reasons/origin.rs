//! Why a request may come from another site, or has bypassed the proxy.

reasons! {
    #[code(OriginRefusalKind)]
    /// Why a request may come from another site, or has bypassed the proxy.
    pub enum OriginRefusal {
        #[refusal(ForeignHost, "the request must have one Host header")]
        HostMissing,

        #[refusal(ForeignHost, "the request names two different hosts")]
        HostAmbiguous,

        #[refusal(ForeignHost, "the console does not know this host name; add it to `allowed_hosts` in the configuration")]
        HostUnknown,

        #[refusal(ForeignRequest, "this console has no TLS certificate and can only be reached through its proxy")]
        Unencrypted,

        #[refusal(ForeignRequest, "a stream must be opened from the console's own site, with its Origin header")]
        ForeignStream,

        #[refusal(ForeignRequest, "changes must come from the console's own site, with its Origin header")]
        ForeignChange,

        #[refusal(ForeignRequest, "other sites cannot call the console's API; open this address from the console, or paste it into the address bar")]
        ForeignRead,

        #[refusal(ForeignRequest, "changes need the header `X-Zooscope: 1`")]
        CsrfHeaderMissing,

        #[refusal(NotSignedIn, "this console can only be reached through its proxy")]
        ProxyBypassed,

        #[refusal(NotSignedIn, "the request has a header that resembles the proxy's; make the proxy remove it")]
        ProxyHeaderLookalike,

        #[refusal(NotSignedIn, "the request does not include the proxy's secret")]
        ProxySecretMissing,

        #[refusal(NotSignedIn, "the proxy must name exactly one user")]
        ProxyUserMissing,

        #[refusal(NotSignedIn, "the proxy sent an invalid user name")]
        ProxyUserInvalid,

        #[refusal(NotSignedIn, "the proxy sent two headers with groups")]
        ProxyGroupsAmbiguous,
    }
}
