use std::fmt;

/// Error number of a corosync library. [C: corotypes.h, `cs_error_t`]
#[derive(Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
#[error("{}", self.name())]
pub struct CsError(i32);

impl CsError {
    /// corosync is not running or has closed the connection.
    pub const LIBRARY: Self = Self(2);
    /// No reply in time.
    pub const TIMEOUT: Self = Self(5);
    /// corosync is busy. Retrying the call may help.
    pub const TRY_AGAIN: Self = Self(6);
    /// A buffer is too short, or a name is invalid.
    pub const INVALID_PARAM: Self = Self(7);
    /// Unknown node or key.
    pub const NOT_EXIST: Self = Self(12);
    /// Another device is registered, or the process is already in the group.
    pub const EXIST: Self = Self(14);
    /// The vote was cast for an old membership.
    pub const MESSAGE_ERROR: Self = Self(22);
    /// A value is too long for corosync.
    pub const TOO_BIG: Self = Self(26);
    /// End of an iteration over cmap keys.
    pub const NO_SECTIONS: Self = Self(27);

    /// Converts the result of a library function. Only 1 means success.
    pub(super) const fn check(code: i32) -> Result<(), Self> {
        if code == 1 { Ok(()) } else { Err(Self(code)) }
    }

    /// Returns the error with this number.
    pub const fn from_number(number: i32) -> Self {
        Self(number)
    }

    /// Whether the error is `CS_ERR_ACCESS`: a setting in corosync.conf forbids the call.
    pub(super) const fn is_access(self) -> bool {
        self.0 == 11
    }

    /// Returns the name of the constant, as logged by the C programs. [C: `cs_strerror`]
    pub const fn name(self) -> &'static str {
        match self.0 {
            1 => "success",
            2 => "CS_ERR_LIBRARY",
            3 => "CS_ERR_VERSION",
            4 => "CS_ERR_INIT",
            5 => "CS_ERR_TIMEOUT",
            6 => "CS_ERR_TRY_AGAIN",
            7 => "CS_ERR_INVALID_PARAM",
            8 => "CS_ERR_NO_MEMORY",
            9 => "CS_ERR_BAD_HANDLE",
            10 => "CS_ERR_BUSY",
            11 => "CS_ERR_ACCESS",
            12 => "CS_ERR_NOT_EXIST",
            13 => "CS_ERR_NAME_TOO_LONG",
            14 => "CS_ERR_EXIST",
            15 => "CS_ERR_NO_SPACE",
            16 => "CS_ERR_INTERRUPT",
            17 => "CS_ERR_NAME_NOT_FOUND",
            18 => "CS_ERR_NO_RESOURCES",
            19 => "CS_ERR_NOT_SUPPORTED",
            20 => "CS_ERR_BAD_OPERATION",
            21 => "CS_ERR_FAILED_OPERATION",
            22 => "CS_ERR_MESSAGE_ERROR",
            23 => "CS_ERR_QUEUE_FULL",
            24 => "CS_ERR_QUEUE_NOT_AVAILABLE",
            25 => "CS_ERR_BAD_FLAGS",
            26 => "CS_ERR_TOO_BIG",
            27 => "CS_ERR_NO_SECTIONS",
            28 => "CS_ERR_CONTEXT_NOT_FOUND",
            30 => "CS_ERR_TOO_MANY_GROUPS",
            100 => "CS_ERR_SECURITY",
            _ => "unknown error",
        }
    }
}

impl fmt::Debug for CsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name(), self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_code_1_is_success() {
        assert_eq!(CsError::check(1), Ok(()));
        assert_eq!(CsError::check(2), Err(CsError::LIBRARY));
        assert_eq!(CsError::check(0).unwrap_err().name(), "unknown error");
        assert_eq!(CsError::check(-1).unwrap_err().name(), "unknown error");
    }
}
