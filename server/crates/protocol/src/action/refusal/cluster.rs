//! Why a cluster cannot be added, changed, removed or tested.

use crate::fact::Verbatim;

reasons!(
    #[code(ClusterRefusalKind)]
    /// Why a cluster cannot be added, changed, removed or tested, or why its settings refuse an action.
    pub enum ClusterRefusal {
        EditingSwitchedOff => NotAllowed,
        EditingEscapesRules => NotAllowed,
        DemoSavesNothing => NotAllowed,
        ClusterInConfiguration => NotAllowed,
        ClusterNameTaken => ClusterExists,
        /// The same ensemble, and one chroot contains the other.
        OverlapsCluster { cluster: Verbatim } => ClusterExists,
        HiddenByFlag => NotAllowed,
        /// The hidden cluster is production or read-only, and has no session with which the new one could be compared.
        MayOverlapHidden { cluster: Verbatim } => NotAllowed,
        ClusterRenamed => BadCluster,
        InvalidCluster { field: Verbatim, error: Verbatim } => BadCluster,
        LinkLocalServer { server: Verbatim } => BadCluster,
        PasswordNeedsConsent { server: Verbatim } => BadCluster,
        PasswordMissing => BadCluster,
        PrivateKeyMissing => BadCluster,
        TooManyClusters { max: u32 } => TooMany,
        TooManyConnectionTests => TooMany,
        ClusterInUse { cluster: Verbatim } => Running,
        ClustersChanged => Busy,
        ClusterIsReadOnly => ReadOnly,
    }
);
