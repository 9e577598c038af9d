namespace Chorus.Common.Messaging;

/// <summary>
/// The constants of CurveZMQ (RFC 26). Where its grammar and its text disagree, these are what other libraries send.
/// </summary>
/// <remarks>
/// C and S are the permanent keys of client and server, C' and S' the transient ones, and s' is the secret half of S'.
/// <code>
/// HELLO     name, version, padding, C', counter, Box[64 zeros](C' to S)
/// WELCOME   name, long nonce, Box[S', cookie](S to C')          cookie: long nonce, Box[C', s'](cookie key)
/// INITIATE  name, cookie, counter, Box[C, vouch, metadata](C' to S')    vouch: long nonce, Box[C', S](C to S')
/// READY     name, counter, Box[metadata](S' to C')
/// MESSAGE   name, counter, Box[flags, data](between C' and S')
/// </code>
/// </remarks>
internal static class CurveFormat
{
    internal const int KeyBytes = CurveKeyPair.KeyBytes;
    internal const int HelloBytes = 200;
    internal const int WelcomeBytes = 168;
    internal const int InitiateBytesMin = 257;
    internal const int ReadyBytesMin = 30;

    /// <summary>What a MESSAGE has beside its data.</summary>
    internal const int MessageBytesMin = 33;

    /// <summary>The RFC's text says 70, which does not add up to the 200 bytes of HELLO.</summary>
    internal const int PaddingBytes = 72;

    internal const int SignatureBytes = 64;
    internal const int CookieBytes = 96;
    internal const int VouchBytes = 96;

    /// <summary>Flag in a MESSAGE's box: another frame of the same message follows.</summary>
    internal const byte MoreFlag = 1;

    /// <summary>Flag in a MESSAGE's box: the data is a command such as PING. The RFC calls this bit reserved.</summary>
    internal const byte CommandFlag = 2;

    /// <summary>The name, and version 1.0.</summary>
    internal static ReadOnlySpan<byte> Hello => "\u0005HELLO\u0001\u0000"u8;

    internal static ReadOnlySpan<byte> Welcome => "\u0007WELCOME"u8;

    internal static ReadOnlySpan<byte> Initiate => "\u0008INITIATE"u8;

    internal static ReadOnlySpan<byte> Ready => "\u0005READY"u8;

    internal static ReadOnlySpan<byte> Message => "\u0007MESSAGE"u8;

    internal static ReadOnlySpan<byte> Error => "\u0005ERROR"u8;

    /// <summary>The command ERROR for a key that is not admitted. Libraries know the reason from RFC 27.</summary>
    internal static ReadOnlySpan<byte> Denial => "\u0005ERROR\u0003400"u8;

    internal static ReadOnlySpan<byte> HelloNonce => "CurveZMQHELLO---"u8;

    internal static ReadOnlySpan<byte> WelcomeNonce => "WELCOME-"u8;

    internal static ReadOnlySpan<byte> CookieNonce => "COOKIE--"u8;

    internal static ReadOnlySpan<byte> InitiateNonce => "CurveZMQINITIATE"u8;

    internal static ReadOnlySpan<byte> VouchNonce => "VOUCH---"u8;

    internal static ReadOnlySpan<byte> ReadyNonce => "CurveZMQREADY---"u8;

    /// <summary>Both directions share one key, so only this keeps their nonces apart.</summary>
    internal static ReadOnlySpan<byte> MessageNonce(bool isFromServer) =>
        isFromServer ? "CurveZMQMESSAGES"u8 : "CurveZMQMESSAGEC"u8;
}
