//! Why a request may come from another site, or has bypassed the proxy.

reasons!(
    #[code(OriginRefusalKind)]
    /// Why a request may come from another site, or has bypassed the proxy.
    pub enum OriginRefusal {
        HostMissing => ForeignHost,
        HostAmbiguous => ForeignHost,
        HostUnknown => ForeignHost,
        Unencrypted => ForeignRequest,
        ForeignStream => ForeignRequest,
        ForeignChange => ForeignRequest,
        ForeignExport => ForeignRequest,
        CsrfHeaderMissing => ForeignRequest,
        ProxyBypassed => NotSignedIn,
        ProxyHeaderLookalike => NotSignedIn,
        ProxySecretMissing => NotSignedIn,
        ProxyUserMissing => NotSignedIn,
        ProxyUserInvalid => NotSignedIn,
        ProxyGroupsAmbiguous => NotSignedIn,
    }
);
