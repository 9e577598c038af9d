using System.Runtime.CompilerServices;

namespace Chorus.PlatformCheck;

internal static class Expect
{
    public static void That(bool holds, [CallerArgumentExpression(nameof(holds))] string condition = "")
    {
        if (!holds)
            throw new InvalidOperationException($"expected: {condition}");
    }
}
