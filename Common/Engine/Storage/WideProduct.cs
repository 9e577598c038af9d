using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics.X86;

namespace Chorus.Common.Log;

/// <summary>The step that the chains of records and the digests of states have in common.</summary>
internal static class WideProduct
{
    /// <summary>The upper half of the 128-bit product, exclusive-or its lower half.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static ulong Fold(ulong a, ulong b)
    {
        // On x64, Math.BigMul passes the lower half through memory, and each step of a hash waits for that.
        if (Bmi2.X64.IsSupported)
            return Bmi2.X64.MultiplyNoFlags(a, b) ^ (a * b);
        // The native programs cannot count on BMI2, and without it Math.BigMul is a call.
        if (X86Base.X64.IsSupported)
            return UpperHalf(a, b) ^ (a * b);
        return Math.BigMul(a, b, out ulong low) ^ low;
    }

    /// <summary>The upper half of the 128-bit product, from four products of 32 bits.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static ulong UpperHalf(ulong a, ulong b)
    {
        (ulong aLow, ulong aHigh, ulong bLow, ulong bHigh) = ((uint)a, a >> 32, (uint)b, b >> 32);
        // The products begin one after the other, so the one with the most steps after it comes first.
        ulong carry = aLow * bLow >> 32;
        ulong cross = aLow * bHigh;
        ulong middle = carry + (uint)cross + aHigh * bLow;
        return (cross >> 32) + aHigh * bHigh + (middle >> 32);
    }
}
