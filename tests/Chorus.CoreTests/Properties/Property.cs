using CsCheck;

namespace Chorus.Tests.Properties;

/// <summary>Runs a property on the same generated inputs every time.</summary>
internal static class Property
{
    /// <summary>Any bytes, with the given ones more likely.</summary>
    public static Gen<byte[]> Bytes(string likely, int lengthMin, int lengthMax) =>
        Gen.Frequency((3, Gen.Char[likely].Select(letter => (byte)letter)), (1, Gen.Byte)).Array[lengthMin, lengthMax];

    /// <summary>Text made of fragments, which reaches more of a parser than random letters do.</summary>
    public static Gen<string> Text(int countMax, params string[] fragments) =>
        Gen.OneOf(fragments).Array[0, countMax].Select(parts => string.Concat(parts));

    /// <summary>Checks it. CHORUS_PROPERTY_FACTOR multiplies the number of inputs.</summary>
    public static void Holds<T>(this Gen<T> inputs, int count, Action<T> property)
    {
        count *= int.Parse(Environment.GetEnvironmentVariable("CHORUS_PROPERTY_FACTOR") ?? "1");
        for (int i = 0; i < count; i++)
        {
            // Sample's seed fixes only its first input, so each input gets a seed of its own.
            var random = new PCG(1, (ulong)(i + 1) * 0x9E3779B97F4A7C15);
            string seed = random.ToString();
            T input = inputs.Generate(random, null, out _);
            try
            {
                property(input);
            }
            catch (Exception)
            {
                // Fails again, and shrinks the input.
                inputs.Sample(property, seed: seed, time: 5, threads: 1);
                throw;
            }
        }
    }
}
