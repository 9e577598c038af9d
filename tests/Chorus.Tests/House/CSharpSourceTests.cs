namespace Chorus.Tests.House;

/// <summary>The rules of the tree see code, and neither comments nor literals.</summary>
public sealed class CSharpSourceTests
{
    [Theory]
    [InlineData("a // b", "a     ")]
    [InlineData("a /* b */ + c", "a         + c")]
    [InlineData("f(\"{\")", "f(   )")]
    [InlineData("f('{', '\\'')", "f(   ,     )")]
    [InlineData("f(@\"a\"\"{\")", "f(       )")]
    [InlineData("f($\"a{b(\"}\")}{{\")", "f(              )")]
    [InlineData("\"\"\"a \"b\" { \"\"\" + c", "               + c")]
    [InlineData("\"a\\\\\" + '\"'", "      +    ")]
    public void Only_code_remains_of_a_text(string text, string code) =>
        Assert.Equal($"var v = {code};", CSharpSource.Parse($"var v = {text}\n;").Code.Replace("\n", ""));

    [Fact]
    public void Outer_types_are_found_with_their_visibility()
    {
        const string text = """
            namespace A.B;
            public sealed class C<T>(int x) : D where T : struct
            {
                private static readonly int[] Table = { 1, 2 };
                public int P { get; }
                [A(1, B = [2])]
                [A(3)]
                public int M(
                    int y)
                {
                    if (y > 0) { return x; }
                    return new E { F = 1 }.F;
                }
                private enum Inner { One }
            }
            public readonly record struct R(int A);
            internal enum K { L }
            """;
        CSharpSource shape = CSharpSource.Parse(text);
        Assert.Equal("A.B", shape.Namespace);
        Assert.Equal([new("C", true), new("R", true), new DeclaredType("K", false)], shape.Types);
    }
}
